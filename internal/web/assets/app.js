// SPDX-License-Identifier: Apache-2.0

// The entry point: navigation, live updates, keyboard shortcuts and the theme.

import { confirmAction } from './actions.js';
import { call, messageOf, storeToken } from './api.js';
import { h, isField, render } from './dom.js';
import { capitalize } from './format.js';
import { detail } from './pages/detail.js';
import { overview } from './pages/overview.js';
import { queues } from './pages/queues.js';
import { runs } from './pages/runs.js';
import { schedules } from './pages/schedules.js';
import { currentRoute, pageURL, withParams } from './route.js';
import { empty } from './widgets.js';

const refreshMillis = 2000;
const pages = new Map(Object.entries({ overview, runs, schedules, queues, detail }));
const menu = ['overview', 'runs', 'schedules', 'queues'];

let timer = 0;
let latestRequest = 0;
let shownView = '';

async function refresh() {
  clearTimeout(timer);
  const request = ++latestRequest;
  const { page, params } = currentRoute();
  const view = [page, params.kind, params.name, params.uid].join();
  let problem;
  try {
    const session = await call('session');
    problem = session.problem;
    render('sidebar', sidebar(session));
    const content = await (pages.get(page) ?? overview)(params, session);
    if (request !== latestRequest) return;
    render('problem', problem);
    render('page', content);
    if (view !== shownView) scrollTo(0, 0);
    shownView = view;
    document.title = `${params.name ?? capitalize(page)} · Drover`;
  } catch (error) {
    if (request !== latestRequest) return;
    render('problem', problem ?? messageOf(error));
    if (view !== shownView) render('page', empty('This page could not be loaded. It is retried automatically.'));
  }
  if (!document.hidden) timer = setTimeout(refresh, refreshMillis);
}

/** @param {Session} session */
function sidebar(session) {
  return [
    h('a.brand', { href: '#/' }, h('img', { src: '/assets/icon.svg', alt: '' }), 'Drover'),
    h('nav', {}, menu.map((page, i) => h('a', { href: pageURL(page), 'aria-current': page === currentRoute().page && 'page' },
      capitalize(page), h('kbd', {}, i + 1)))),
    h('footer', {}, h('div', {}, session.cluster, session.readOnly && ' (read-only)'),
      h('div', {}, h('kbd', {}, '/'), ' search ', h('kbd', {}, 'j'), ' ', h('kbd', {}, 'k'), ' rows'),
      h('button', { id: 'theme' }, 'Switch theme')),
  ];
}

function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem('theme') ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light');
}

/** @param {number} step */
function focusRow(step) {
  const links = [...document.querySelectorAll('a')].filter((a) => a.matches('td:first-child a, a.label'));
  links[links.findIndex((a) => a === document.activeElement) + step]?.focus();
}

addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog')) return;
  const page = menu[Number(event.key) - 1];
  if (isField(event.target)) {
    if (event.key === 'Escape') event.target.blur();
  } else if (page) {
    location.hash = pageURL(page);
  } else if (event.key === 'j' || event.key === 'k') {
    focusRow(event.key === 'j' ? 1 : -1);
  } else if (event.key === '/') {
    event.preventDefault();
    document.querySelector('input')?.focus();
  }
});

addEventListener('click', ({ target }) => {
  if (!(target instanceof HTMLButtonElement)) return;
  const { action, ref } = target.dataset;
  if (action && ref) confirmAction(action, JSON.parse(ref), refresh);
  if (target.id === 'theme') {
    localStorage.setItem('theme', document.documentElement.dataset.theme === 'dark' ? 'light' : 'dark');
    applyTheme();
  }
});

addEventListener('input', ({ target }) => {
  if (isField(target)) location.replace(withParams({ [target.name]: target.value, page: undefined }));
});
addEventListener('hashchange', refresh);
document.addEventListener('visibilitychange', refresh);

storeToken();
applyTheme();
refresh();
