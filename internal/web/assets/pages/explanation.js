// SPDX-License-Identifier: Apache-2.0

// The text of "drover explain", without what the rest of the page shows. It has a paragraph for the run and one for each related run.
// A paragraph is a headline, followed by lines with two spaces and a label of nine characters.

import { h } from '../dom.js';
import { capitalize, inZone } from '../format.js';
import { card } from '../widgets.js';

const inFacts = ['done', 'archived', 'step'];
const inDiagnosis = ['because', 'message', 'pod', 'next step'];

/** @param {Detail} run */
export function explanationCards(run) {
  if (run.schedule || !run.manifest) return card('Explanation', '', h('pre', {}, inZone(run.explanation)));
  const [own, ...related] = inZone(run.explanation).trim().split('\n\n').map(parse);
  if (own.headline.startsWith('No explanation')) return h('div.notice', {}, own.headline);
  const repeated = run.diagnosis ? [...inFacts, ...inDiagnosis] : inFacts;
  // A JobFlow has the diagnosis of its failed step.
  const isCause = (/** @type {string} */ headline) => !!run.diagnosis?.job && headline.startsWith(`${run.diagnosis.job} is `);
  return [
    linesCard('Details', own.lines.filter(({ label }) => !repeated.includes(label))),
    related.map(({ headline, lines }) => linesCard(headline, lines.filter(({ label }) => !isCause(headline) || !repeated.includes(label)))),
  ];
}

/** @param {string} paragraph */
function parse(paragraph) {
  const [headline, ...lines] = paragraph.split('\n');
  return { headline, lines: lines.map((line) => ({ label: line.slice(0, 11).trim(), text: line.slice(11).trim() })) };
}

/** @param {string} title @param {{label: string, text: string}[]} lines */
function linesCard(title, lines) {
  const rows = lines.map(({ label, text }) => h('tr', {}, h('th', { scope: 'row' }, capitalize(label)), h('td', {}, text)));
  return rows.length > 0 && card(title, '', h('table.details', {}, h('tbody', {}, rows)));
}
