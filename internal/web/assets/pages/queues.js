// SPDX-License-Identifier: Apache-2.0

import { call } from '../api.js';
import { h } from '../dom.js';
import { badge, card, causeCell, empty, header, nameCell, table, timeCell } from '../widgets.js';

/** @type {Page} */
export async function queues() {
  const list = ((await call('queues')) ?? []).toSorted((a, b) => b.allWaiting - a.allWaiting);
  return [header('Queues'), list.length ? list.map(queueCard) : empty('This cluster has no Volcano Queues, or you have no permission to list them.')];
}

/** @param {Queue} queue */
function queueCard(queue) {
  const waiting = queue.waiting ?? [];
  return card([queue.name, badge(queue.state === 'Open' ? 'succeeded' : 'suspended', queue.state)],
    [queue.parent && `Parent ${queue.parent} · `, `${queue.admitted} admitted · ${queue.allWaiting} waiting`,
      waiting.length < queue.allWaiting && ` (the first ${waiting.length} are listed)`],
    h('div.meters', {}, queue.usage?.length ? queue.usage.map(meter) : h('small', {}, 'No capability is set and nothing is allocated.')),
    waiting.length > 0 && table(['Waiting', 'Position', 'Created', 'Waits for'],
      waiting.map((run) => [nameCell(run), run.position ?? '', timeCell(run.start), causeCell(run)])));
}

/** @param {Usage} usage */
function meter({ resource, allocated, capability, ratio }) {
  return h('div', {}, h('b', {}, resource), ` ${allocated} ${capability ? `of ${capability}` : '(no limit)'}`,
    h(`div.meter.${ratio >= 0.9 ? 'missed' : 'running'}`, {}, h('i', { style: `width:${Math.min(100, 100 * ratio)}%` })));
}
