// SPDX-License-Identifier: Apache-2.0

import { call } from '../api.js';
import { capitalize } from '../format.js';
import { card, empty, header, namespaceSelector, pager, runTable, searchField, selector } from '../widgets.js';

const states = ['failed', 'running', 'pending', 'succeeded', 'suspended', 'canceled'];

/** @type {Page} */
export async function runs(params, session) {
  const list = await call('runs', params);
  const none = Object.keys(params).length ? empty('No run matches these filters.') : empty('No runs yet. Try:', 'drover run hello -- echo hello');
  return [
    header('Runs', searchField('Search by name'), selector('state', [['', 'Any status'], ...states.map((s) => [s, capitalize(s)])]), namespaceSelector(session)),
    card('Newest first', pager(list.total, session), list.runs?.length ? runTable(list.runs) : none),
  ];
}
