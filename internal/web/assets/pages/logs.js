// SPDX-License-Identifier: Apache-2.0

import { call, messageOf } from '../api.js';
import { h } from '../dom.js';
import { refParams } from '../route.js';
import { card, empty, searchField, selector } from '../widgets.js';
import { attemptID } from './attempts.js';

// eslint-disable-next-line no-control-regex -- terminal color codes start with ESC
const colorCodes = /\x1b\[[\d;]*m/g;

/** @param {Detail} run @param {Attempt} attempt @param {string} search */
export async function logs(run, attempt, search) {
  const { pod, container, previous } = attempt;
  const content = await call('logs', { ...refParams(run), pod, container, previous }).then(
    (log) => [logLines(log.text, search), log.truncated && empty('Only the end of this log is shown and searched. For all of it:', `drover -n ${run.namespace} logs ${run.kind}/${run.name}`)],
    (error) => empty(`No log is available: ${messageOf(error)}`));
  const choices = (run.attempts ?? []).map((a) => [attemptID(a), `${attemptID(a)} · ${a.state}`]);
  return card('Logs', [searchField('Search the log'), selector('attempt', choices, attemptID(attempt))], content);
}

/** @param {string} text @param {string} search */
function logLines(text, search) {
  if (!text) return empty('The container has written no output.');
  const pattern = new RegExp(`(${search.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
  const lines = text.replace(colorCodes, '').replace(/\n$/, '').split('\n').map((line, i) => pattern.test(line)
    && h('div', { 'data-line': i + 1 }, search ? line.split(pattern).map((part, j) => (j % 2 ? h('mark', {}, part) : part)) : line));
  return lines.some(Boolean) ? h('div.log', { tabindex: 0, role: 'region', 'aria-label': 'Log' }, h('div', {}, lines)) : empty('No line matches.');
}
