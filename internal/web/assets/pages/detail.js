// SPDX-License-Identifier: Apache-2.0

import { actionButtons } from '../actions.js';
import { call } from '../api.js';
import { h } from '../dom.js';
import { describe, duration, elapsed, kindNames, took } from '../format.js';
import { detailURL } from '../route.js';
import { badge, card, empty, header, link, runTable, timeCell } from '../widgets.js';
import { attemptID, gantt, indexGrid } from './attempts.js';
import { graph } from './graph.js';
import { logs } from './logs.js';
import { nextCell, scheduleCell } from './schedules.js';

/** @type {Page} */
export async function detail(params, session) {
  const run = await call('detail', params);
  const { schedule } = run;
  const attempts = run.attempts ?? [];
  const chosen = attempts.find((a) => attemptID(a) === params.attempt) ?? attempts.findLast((a) => a.state === run.state) ?? attempts.at(-1);
  const facts = {
    Kind: kindNames[run.kind],
    Namespace: run.namespace,
    ...(schedule
      ? { Schedule: scheduleCell(schedule), 'Next run': nextCell(schedule) }
      : { Started: timeCell(run.start), Duration: took(run), Done: run.progress, 'Exit code': run.exitCode, 'Created by': run.owner && link(run.owner) }),
  };
  return [
    header([run.name, !schedule && badge(run.state), run.archived && badge('skipped', 'Archived')], actionButtons(run, session)),
    h('dl.card', {}, Object.entries(facts).map(([name, value]) => value !== undefined && h('div', {}, h('dt', {}, name), h('dd', {}, value)))),
    card('Explanation', '', h('pre', {}, run.explanation)),
    h('div', {}, schedule && runHistory(schedule.recent ?? []), graph(run), indexGrid(run), chosen && gantt(run, chosen)),
    chosen && (await logs(run, chosen, params.search ?? '')),
  ];
}

/** @param {Run[]} runs newest first */
function runHistory(runs) {
  if (!runs.length) return card('Runs', '', empty('This CronJob has not run yet.'));
  const longest = Math.max(1, ...runs.map((run) => elapsed(run) ?? 0));
  return [
    card('Duration', `Longest: ${duration(longest)}`, h('div.columns', {}, runs.toReversed().map((run) => h(`a.${run.state}`, {
      href: detailURL(run), title: describe(run), tabindex: -1, style: `height:${(100 * (elapsed(run) ?? 0)) / longest}%`,
    })))),
    card('Runs', `Latest ${runs.length}`, runTable(runs)),
  ];
}
