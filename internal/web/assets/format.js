// SPDX-License-Identifier: Apache-2.0

/** @type {Record<string, string>} */
export const kindNames = { job: 'Job', vcjob: 'Volcano Job', jobflow: 'JobFlow', cronjob: 'CronJob', cronvcjob: 'Volcano CronJob' };

const dateFormat = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
export const timeZone = dateFormat.resolvedOptions().timeZone;

/** @param {string | undefined} time */
export const date = (time) => (time ? dateFormat.format(new Date(time)) : '–');

/** @param {string} word */
export const capitalize = (word) => word.charAt(0).toUpperCase() + word.slice(1);

/** @param {number} ms */
export function duration(ms) {
  const s = Math.round(ms / 1000);
  if (s < 60) return `${s}s`;
  if (s < 3600) return `${Math.floor(s / 60)}m ${s % 60}s`;
  if (s < 86400) return `${Math.floor(s / 3600)}h ${Math.floor(s / 60) % 60}m`;
  return `${Math.floor(s / 86400)}d ${Math.floor(s / 3600) % 24}h`;
}

/** @param {string} time */
export function relative(time) {
  const ms = Date.parse(time) - Date.now();
  const text = duration(Math.abs(ms)).replace(/m \d+s/, 'm');
  return ms > 0 ? `in ${text}` : `${text} ago`;
}

/** Returns how many milliseconds a run took or has taken, or undefined if it did not run. @param {Span} span */
export function elapsed({ state, start, end }) {
  if (!start || (!end && state !== 'running')) return undefined;
  return Math.max(0, (end ? Date.parse(end) : Date.now()) - Date.parse(start));
}

/** @param {Span} span */
export function took(span) {
  const ms = elapsed(span);
  return ms === undefined ? '–' : duration(ms);
}

/** @param {Run} run */
export const describe = (run) => [`${run.name}: ${run.state}`, date(run.start), run.end && took(run), run.cause].filter(Boolean).join(' · ');
