// SPDX-License-Identifier: Apache-2.0

import { h } from './dom.js';
import { capitalize, date, kindNames, relative, took } from './format.js';
import { currentRoute, detailURL, withParams } from './route.js';

/** @param {State} state @param {string} text */
export const badge = (state, text = capitalize(state)) => h(`span.badge.${state}`, {}, text);

/** @param {Ref} ref */
export const link = (ref) => (ref.kind ? h('a', { href: detailURL(ref) }, ref.name) : ref.name);

/** @param {Ref} ref */
export const nameCell = (ref) => h('div.name', {}, link(ref), h('small', {}, `${kindNames[ref.kind] ?? 'PodGroup'} · ${ref.namespace}`));

/** @param {string | undefined} time */
export const timeCell = (time) => (time ? h('time', { datetime: time }, relative(time), h('small', {}, date(time))) : '–');

/** @param {Child} title @param {Child[]} controls */
export const header = (title, ...controls) => h('header', {}, h('h1', {}, title), controls);

/** @param {Child} title @param {Child} note @param {Child[]} content */
export const card = (title, note, ...content) => h('section.card', {}, h('div.title', {}, h('h2', {}, title), h('div.note', {}, note)), content);

/** @param {string} text @param {string} [command] */
export const empty = (text, command) => h('p.empty', {}, text, command && h('code', {}, command));

/** @param {string[]} columns @param {Child[][]} rows */
export function table(columns, rows) {
  return h('div.scroll', {}, h('table', {},
    h('thead', {}, h('tr', {}, columns.map((name) => h('th', { scope: 'col' }, name)))),
    h('tbody', {}, rows.map((cells) => h('tr', {}, cells.map((cell) => h('td', {}, cell)))))));
}

/** @param {Run[]} runs */
export function runTable(runs) {
  return table(['Run', 'Status', 'Started', 'Duration', 'Done', 'Exit code', 'Cause'],
    runs.map((run) => [nameCell(run), badge(run.state), timeCell(run.start), took(run), run.progress, run.exitCode, run.cause]));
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
export const legend = (...states) => states.map((state) => h(`span.key.${state}`, {}, capitalize(state)));
