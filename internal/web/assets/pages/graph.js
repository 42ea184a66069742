// SPDX-License-Identifier: Apache-2.0

import { h } from '../dom.js';
import { capitalize } from '../format.js';
import { detailURL } from '../route.js';
import { card } from '../widgets.js';

const box = { width: 170, height: 56, gapX: 60, gapY: 18 };

/** Draws tasks or steps from left to right, each after its dependencies. @param {Detail} run */
export function graph(run) {
  const steps = run.graph ?? [];
  if (!steps.length) return null;
  const columns = layers(steps);
  const rows = Math.max(...columns.map((column) => column.length));
  const nodes = columns.flatMap((column, i) => column.map((step, j) => ({
    step, x: i * (box.width + box.gapX), y: (j + (rows - column.length) / 2) * (box.height + box.gapY),
  })));
  const edges = nodes.flatMap((to) => nodes.filter((from) => to.step.dependsOn?.includes(from.step.name)).map((from) => {
    const [x, y, endY, bend] = [from.x + box.width, from.y + box.height / 2, to.y + box.height / 2, box.gapX / 2];
    return h('path', { d: `M${x} ${y} C${x + bend} ${y} ${to.x - bend} ${endY} ${to.x - 2} ${endY} m-6 -4 l6 4 l-6 4` });
  }));
  return card(run.kind === 'jobflow' ? 'Steps' : 'Tasks', '', h('div.scroll', {}, h('div.graph', {},
    h('svg', { width: columns.length * (box.width + box.gapX) - box.gapX, height: rows * (box.height + box.gapY) - box.gapY }, edges),
    nodes.map(({ step, x, y }) => h(`div.${step.state}`, { style: `left:${x}px;top:${y}px;width:${box.width}px;height:${box.height}px` },
      h('b', {}, step.run ? h('a', { href: detailURL(step.run) }, step.name) : step.name), h('small', {}, capitalize(step.state), ' ', step.progress))))));
}

/** Groups steps by depth. Steps in a cycle share the last layer. @param {Step[]} steps @returns {Step[][]} */
function layers(steps) {
  const blocked = steps.filter((step) => steps.some((other) => step.dependsOn?.includes(other.name)));
  if (!blocked.length || blocked.length === steps.length) return [steps];
  return [steps.filter((step) => !blocked.includes(step)), ...layers(blocked)];
}
