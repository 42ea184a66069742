// SPDX-License-Identifier: Apache-2.0

import { call, messageOf, request, statusOf } from '../api.js';
import { h } from '../dom.js';
import { capitalize, dateSeconds } from '../format.js';
import { encode, refParams, withParams } from '../route.js';
import { card, empty, searchField, selector } from '../widgets.js';
import { attemptID } from './attempts.js';

/** The value of the parameter "attempt" that selects all containers. */
export const mergedID = 'all';

// eslint-disable-next-line no-control-regex -- terminal color codes start with ESC
const colorCodes = /\x1b\[[\d;]*m/g;

/** Each read of a log is a request to a node, and a merged log takes one per container. */
const [firstWaitMillis, runningWaitMillis, exitedWaitMillis] = [2000, 10_000, 300_000];

/** The log that is shown. @type {{key: string, text: string, at: number, wait: number} | undefined} */
let shown;

/** @type {Endpoints['logs/merged'] | undefined} */
let merged;

/**
 * Reads a log again only after a wait, which grows while the log stays the same.
 * @template {'logs' | 'logs/merged'} Name
 * @param {Name} name @param {Params} source @param {unknown} version ends the wait when it changes @param {boolean} running
 * @returns {Promise<Endpoints[Name]>}
 */
async function readLog(name, source, version, running) {
  const key = JSON.stringify([name, source, version]);
  const last = shown?.key === key ? shown : undefined;
  if (last && Date.now() - last.at < last.wait) return JSON.parse(last.text);
  const text = JSON.stringify(await call(name, source));
  const least = name === 'logs' ? firstWaitMillis : runningWaitMillis;
  const wait = last?.text === text ? Math.min(4 * last.wait, running ? runningWaitMillis : exitedWaitMillis) : least;
  shown = { key, text, at: Date.now(), wait };
  return JSON.parse(text);
}

/** @param {Detail} run @param {Attempt | undefined} attempt undefined merges all @param {Record<string, string>} params */
export async function logs(run, attempt, { search = '', timestamps }) {
  const source = { ...refParams(run), pod: attempt?.pod, container: attempt?.container, previous: attempt?.previous, timestamps: !!timestamps };
  let content, available = false;
  try {
    const { lines, notes } = attempt ? await containerLog(source, attempt) : await mergedLog(run);
    available = lines.length > 0;
    content = [h('div.notice', {}, notes.map((note) => note && h('p', {}, note))), logLines(lines, search, !!timestamps)];
  } catch (error) {
    content = statusOf(error) === 410 ? h('div.notice', {}, capitalize(messageOf(error))) : empty(`No log is available: ${messageOf(error)}`);
  }
  const choices = (run.attempts ?? []).map((a) => [attemptID(a), `${attemptID(a)} · ${a.state}`]);
  return card(run.kind === 'jobflow' ? 'Logs of all steps' : 'Logs', [
    searchField('Search the log'),
    choices.length > 1 && selector('attempt', [[mergedID, 'All containers, merged'], ...choices], attempt ? attemptID(attempt) : mergedID),
    h('a.button', { href: withParams({ timestamps: !timestamps }), 'aria-current': !!timestamps }, 'Timestamps'),
    h('button', { 'data-download': JSON.stringify(source), disabled: !available }, 'Download'),
  ], content);
}

/** @param {Params} source @param {Attempt} attempt @returns {Promise<{lines: Line[], notes: (string | false)[]}>} */
async function containerLog(source, attempt) {
  if (attempt.state === 'pending') throw new Error('the container has not started.');
  const { text, truncated } = await readLog('logs', source, [attempt.state, attempt.end], attempt.state === 'running');
  const lines = (text ? text.replace(/\n$/, '').split('\n') : []).map((line) => {
    const stamp = source.timestamps && line.match(/^(\d{4}-\S+) /);
    return stamp && Date.parse(stamp[1]) ? { time: stamp[1], text: line.slice(stamp[0].length) } : { text: line };
  });
  return { lines, notes: [truncated && 'Only the end of this log is shown and searched. The download has all of it.'] };
}

/** @param {Detail} run */
async function mergedLog(run) {
  merged = await readLog('logs/merged', refParams(run), [run.state, run.progress, run.allAttempts], !run.end);
  const { lines, truncated, containers, allContainers, unavailable } = merged;
  const notes = [
    containers < allContainers && `Only ${containers} of ${allContainers} containers are merged, failed ones first.`,
    truncated && 'Only the end of these logs is shown, searched and downloaded. The log of a single container can be downloaded whole.',
    ...unavailable.slice(0, 3), unavailable.length > 3 && `Further logs that are not available: ${unavailable.length - 3}.`,
  ];
  return { lines, notes };
}

/** Saves the whole log of a container, or the merged log as it is shown. @param {Params} source */
export async function downloadLog(source) {
  const mergedText = () => merged?.lines.map((line) => `${source.timestamps ? `${line.time} ` : ''}[${line.source}] ${line.text}\n`) ?? [];
  const blob = source.pod ? await (await request(`/api/logs/download${encode(source)}`)).blob() : new Blob(mergedText(), { type: 'text/plain' });
  const href = URL.createObjectURL(blob);
  /** @type {HTMLElement} */ (h('a', { href, download: `${source.pod ? `${source.pod}-${source.container}` : source.name}.log` })).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** @param {Line[]} lines @param {string} search @param {boolean} timestamps */
function logLines(lines, search, timestamps) {
  if (!lines.length) return empty('No output has been written.');
  const pattern = new RegExp(`(${search.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
  const sources = [...new Set(lines.map((line) => line.source))];
  const rows = lines.map(({ time, source, text: raw }, i) => {
    const text = raw.replace(colorCodes, '');
    return (pattern.test(text) || pattern.test(source ?? '')) && h('div', { 'data-line': i + 1 },
      timestamps && time && h('time', { datetime: time, title: time }, dateSeconds(time)),
      source && h('b', { style: `--hue:${(200 + 137 * sources.indexOf(source)) % 360}` }, source),
      search ? text.split(pattern).map((part, j) => (j % 2 ? h('mark', {}, part) : part)) : text || ' ');
  });
  return rows.some(Boolean) ? h('div.log', { tabindex: 0, role: 'region', 'aria-label': 'Log' }, h('div', {}, rows)) : empty('No line matches.');
}
