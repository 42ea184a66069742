// SPDX-License-Identifier: Apache-2.0

import { call } from '../api.js';
import { h } from '../dom.js';
import { describe, elapsed } from '../format.js';
import { detailURL, pageURL, withParams } from '../route.js';
import { badge, card, empty, header, legend, nameCell, namespaceSelector, table, timeCell } from '../widgets.js';
import { scale, timeline } from './timeline.js';

const hour = 3600_000;
const shownProblems = 6;

/** @type {[State, string][]} */
const tiles = [['failed', 'Failed in 24 h'], ['missed', 'Missed in 24 h'], ['running', 'Running'], ['pending', 'Pending'], ['succeeded', 'Succeeded in 24 h']];

/** @param {Run} run */
const causeCell = (run) => [run.cause, run.exitCode !== undefined && h('small', {}, `Exit code ${run.exitCode}`)];

/** @type {Page} */
export async function overview(params, session) {
  const data = await call('overview', params);
  const lanes = data.lanes ?? [];
  const problems = data.problems ?? [];
  const shown = params.all ? problems : problems.slice(0, shownProblems);
  return [
    header('Overview', namespaceSelector(session)),
    h('div.tiles', {}, tiles.map(([state, label]) => h(`a.tile.${data.counts[state] ? state : 'skipped'}`,
      { href: state === 'missed' ? pageURL('schedules') : pageURL('runs', { state }) }, h('b', {}, data.counts[state] ?? 0), label))),
    card('Failed and missed runs', shown.length < problems.length ? h('a', { href: withParams({ all: true }) }, 'Show more') : 'Last 24 hours',
      shown.length
        ? table(['Latest run', 'Status', 'When', 'Times', 'Cause'], shown.map((p) => [nameCell(p), badge(p.state), timeCell(p.end ?? p.start), p.count, causeCell(p)]))
        : empty('Nothing failed or was missed in the last 24 hours.')),
    card('Last and next 12 hours',
      [lanes.length < data.allLanes && h('span', {}, lanes.length, ' of ', data.allLanes), legend('succeeded', 'failed', 'missed', 'running', 'suspended', 'upcoming')],
      lanes.length ? dayTimeline(lanes, Date.parse(data.now)) : empty('Nothing ran and nothing is scheduled. Try:', 'drover run hello -- echo hello')),
  ];
}

/** @param {Lane[]} lanes @param {number} now */
function dayTimeline(lanes, now) {
  const place = scale(now - 12 * hour, now + 12 * hour);
  const ticks = Array.from({ length: 24 }, (_, i) => new Date(new Date(now).setMinutes(0, 0, 0) + (i - 11) * hour))
    .filter((time) => time.getHours() % 3 === 0)
    .map((time) => ({ style: place(+time), text: Math.abs(+time - now) < 1.2 * hour ? '' : `${time.getHours()}:00`.padStart(5, '0') }));
  return timeline([...ticks, { style: place(now), text: 'now', now: true }], lanes.map((lane) => ({
    label: lane.name,
    href: detailURL(lane),
    note: lane.namespace,
    bars: lane.runs?.map((run) => h(`a.bar.${run.state}`, {
      href: detailURL(run), title: describe(run), tabindex: -1, style: place(run.start ? Date.parse(run.start) : now, elapsed(run)),
    })),
  })));
}
