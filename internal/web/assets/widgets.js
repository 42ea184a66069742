// SPDX-License-Identifier: Apache-2.0

import { h, render } from './dom.js';
import { capitalize, date, inZone, kindNames, relative, stateOf, took } from './format.js';
import { currentRoute, detailURL, withParams } from './route.js';

/** @param {State} state @param {string} text */
export const badge = (state, text = capitalize(state)) => h(`span.badge.${state}`, {}, text);

/** @param {Ref} ref */
export const link = (ref) => (ref.kind ? h('a', { href: detailURL(ref) }, ref.name) : ref.name);

/** @param {Ref & Partial<Run>} ref @param {Child} [more] */
export function nameCell(ref, more) {
  return h('div.name', {}, link(ref), h('small', {}, `${kindNames[ref.kind] ?? 'PodGroup'} · ${ref.namespace}`, more && [' · ', more]),
    ref.scheduled && (ref.backfill || ref.retryOf || ref.rerunOf) && h('small', {}, `${ref.backfill ? 'Backfill' : 'Run'} for ${date(ref.scheduled)}`));
}

/** @param {string | undefined} time */
export const timeCell = (time) => (time ? h('time', { datetime: time }, relative(time), h('small', {}, date(time))) : '–');

/** @param {Child} title @param {Child[]} controls */
export const header = (title, ...controls) => h('header', {}, h('h1', {}, title), controls);

/** @param {Child} title @param {Child} note @param {Child[]} content */
export const card = (title, note, ...content) => h('section.card', {}, h('div.title', {}, h('h2', {}, title), h('div.note', {}, note)), content);

/** @param {string} text @param {string} [command] */
export const empty = (text, command) => h('p.empty', {}, text, command && h('code', {}, command));

/** On a narrow screen, each row becomes a block with labeled cells. @param {string[]} columns @param {Child[][]} rows */
export function table(columns, rows) {
  return h('div.scroll', {}, h('table.list', {},
    h('thead', {}, h('tr', {}, columns.map((name) => h('th', { scope: 'col' }, name)))),
    h('tbody', {}, rows.map((cells) => h('tr', {}, cells.map((cell, i) => h('td', { 'data-label': columns[i] }, cell)))))));
}

/** @param {Run} run */
export const runBadge = (run) => badge(stateOf(run));

/** @param {Run} run */
export function causeCell({ cause, discardedWrites, lostLogs, diagnosis }) {
  const failures = diagnosis?.state === 'retrying' && diagnosis.failures;
  return [inZone(cause), !!failures && h('small', {}, failures, failures > 1 ? ' failures so far' : ' failure so far'),
    discardedWrites && h('small', {}, 'Files that it wrote were discarded'), !!lostLogs && h('small', {}, 'Log incomplete')];
}

/** @param {Run} run */
export const durationCell = (run) => [took(run), run.estimatedEnd && h('small', {}, `ends ${relative(run.estimatedEnd)} (est.)`)];

/** @param {Run[]} runs */
export function runTable(runs) {
  return table(['Run', 'Status', 'Started', 'Duration', 'Done', 'Exit code', 'Cause'],
    runs.map((run) => [nameCell(run), runBadge(run), timeCell(run.start), durationCell(run), run.progress, run.exitCode, causeCell(run)]));
}

const maxGaps = 3;

/** Says what a list may lack. @param {Coverage} list @param {Session} session */
export function coverage({ warnings, gaps }, session) {
  const shorten = (/** @type {string} */ text) => { // the banner may have the same error
    const [effect, ...cause] = text.split(': ');
    return session.warnings?.some((other) => other.includes(cause.at(-1) ?? text)) ? `${effect}.` : text;
  };
  return h('div.notice', {},
    warnings?.slice(0, 2).map((text) => h('p', {}, shorten(text))),
    gaps?.slice(0, maxGaps).map(({ from, to, namespace, reason }) => h('p', {},
      `Gap in the history${namespace ? ` of ${namespace}` : ''} from ${date(from)} to ${to ? date(to) : 'now'}: ${reason}. Runs deleted in that time may be missing.`)),
    !!gaps && gaps.length > maxGaps && h('p', {}, 'Earlier gaps: ', gaps.length - maxGaps, '.'));
}

/** @param {Session} session */
export const archiveNote = (session) => session.archive === false
  && h('p.footnote', {}, 'This cluster has no run archive: deleted runs appear only through the history of their CronJob, without logs. drover-server keeps them.');

let toastTimer = 0;

/** @param {string} text */
export function toast(text) {
  render('toast', inZone(text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => render('toast', ''), 8000);
}

/** Returns a field that is bound to the URL parameter "search". @param {string} label */
export const searchField = (label) => h('input', { type: 'search', name: 'search', placeholder: label, 'aria-label': label, value: currentRoute().params.search });

/**
 * Returns a selector that is bound to a URL parameter.
 * @param {string} name @param {string[][]} options values and labels @param {string} chosen
 */
export function selector(name, options, chosen = currentRoute().params[name]) {
  return h('select', { name, 'aria-label': capitalize(name) }, options.map(([value, label]) => h('option', { value, selected: value === chosen }, label)));
}

/** @param {Session} session */
export const namespaceSelector = (session) => selector('namespace', [['', 'All namespaces'], ...(session.namespaces ?? []).map((n) => [n, n])]);

/** @param {number} total @param {Session} session */
export function pager(total, { pageSize }) {
  const page = Number(currentRoute().params.page) || 0;
  const end = Math.min(total, (page + 1) * pageSize);
  return [
    end > page * pageSize && h('span', {}, page * pageSize + 1, '–', end, ' of ', total),
    page > 0 && h('a.button', { href: withParams({ page: page - 1 }) }, 'Previous'),
    end < total && h('a.button', { href: withParams({ page: page + 1 }) }, 'Next'),
  ];
}

/** @param {State[]} states */
export const stateSelector = (states) => selector('state', [['', 'Any status'], ...states.map((state) => [state, capitalize(state)])]);

/** @param {State[]} states */
export const legend = (...states) => states.map((state) => h(`span.key.${state}`, {}, capitalize(state)));
