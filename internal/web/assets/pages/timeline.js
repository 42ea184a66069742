// SPDX-License-Identifier: Apache-2.0

// The time axis that the overview and the Gantt chart share.

import { h } from '../dom.js';

/** Returns a function that positions a period, given in milliseconds, on an axis. @param {number} from @param {number} to */
export function scale(from, to) {
  const percent = (/** @type {number} */ time) => Math.min(100, Math.max(0, (100 * (time - from)) / (to - from)));
  return (/** @type {number} */ start, length = 0) => `left:${percent(start)}%;width:${percent(start + length) - percent(start)}%`;
}

/**
 * @param {{style: string, text: string, now?: boolean}[]} ticks
 * @param {{label: string, href: string, current?: boolean, bars: Child, note?: Child}[]} lanes
 */
export function timeline(ticks, lanes) {
  return h('div.timeline', {},
    h('div.axis', { 'aria-hidden': true }, ticks.map(({ style, text, now }) => h(now ? 'i.now' : 'i', { style }, h('span', {}, text)))),
    lanes.map(({ label, href, current, bars, note }) => h('div.lane', { 'aria-current': current },
      h('a.label', { href, title: label }, label), h('div.track', {}, bars), h('small', {}, note))));
}
