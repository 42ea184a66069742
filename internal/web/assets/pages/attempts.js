// SPDX-License-Identifier: Apache-2.0

// The Gantt chart and the index grid. Both select the attempt whose log is shown.

import { h } from '../dom.js';
import { duration, elapsed, took } from '../format.js';
import { withParams } from '../route.js';
import { card, legend } from '../widgets.js';
import { scale, timeline } from './timeline.js';

const maxCells = 2000;

/** @param {Attempt} a */
export const attemptID = (a) => `${a.pod}/${a.container}${a.previous ? ' (previous)' : ''}`;

/** @param {Detail} run @param {Attempt | undefined} chosen */
export function gantt(run, chosen) {
  const attempts = run.attempts ?? [];
  const started = (/** @type {Attempt} */ a) => Date.parse(a.start ?? a.end ?? run.end ?? '') || Date.now();
  const from = Math.min(...attempts.map((a) => Date.parse(a.created)));
  const to = Math.max(...attempts.map((a) => started(a) + (elapsed(a) ?? 0)));
  const step = Math.max(1, Math.ceil((to - from) / 5000)) * 1000;
  const place = scale(from, from + 5 * step);
  const ticks = [0, 1, 2, 3, 4, 5].map((i) => ({ style: place(from + i * step), text: duration(i * step) }));
  const lanes = attempts.map((a) => {
    const href = withParams({ attempt: attemptID(a) });
    const created = Date.parse(a.created);
    return {
      label: attemptID(a),
      href,
      current: a === chosen,
      note: a.exitCode === undefined ? a.reason ?? took(a) : `${took(a)} · exit ${a.exitCode}`,
      bars: [
        h('i.bar.wait', { style: place(created, started(a) - created) }),
        a.start && h(`a.bar.${a.state}`, { href, tabindex: -1, title: a.reason ?? a.state, style: place(started(a), elapsed(a)) }),
      ],
    };
  });
  return card('Pods and attempts', [attempts.length < run.allAttempts && `${attempts.length} of ${run.allAttempts}`, legend('pending', 'running', 'succeeded', 'failed')],
    h('div.scroll.short', {}, timeline(ticks, lanes)));
}

/** @param {Detail} run */
export function indexGrid({ completions, indexes, attempts }) {
  if (!completions) return null;
  const perCell = Math.ceil(completions / maxCells);
  const cells = Array.from({ length: Math.ceil(completions / perCell) }, () => 'pending');
  for (const state of /** @type {const} */ (['succeeded', 'running', 'failed'])) { // in a shared cell, the later state wins
    for (const range of indexes?.[state]?.match(/[\d-]+/g) ?? []) {
      const [first, last = first] = range.split('-').map((index) => Math.floor(Number(index) / perCell));
      cells.fill(state, first, last + 1);
    }
  }
  const latest = new Map(attempts?.map((a) => [a.index, a]));
  return card('Indexes', perCell > 1 && `${perCell} indexes per cell`, h(completions > 200 ? 'div.grid.dense' : 'div.grid', {}, cells.map((state, i) => {
    const attempt = latest.get(i * perCell);
    return h(`a.${state}`, { title: `Index ${i * perCell}: ${state}`, tabindex: -1, href: attempt && withParams({ attempt: attemptID(attempt) }) }, i);
  })));
}
