// SPDX-License-Identifier: Apache-2.0

// Builds and updates the DOM. Strings only ever become text nodes or attribute values, never markup.

const svgTags = new Set(['svg', 'path', 'polyline']);

/**
 * Creates an element.
 * @param {string} selector a tag with optional classes, such as "a.button"
 * @param {Params} attributes
 * @param {Child[]} children
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = svgTags.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  if (classes.length) element.setAttribute('class', classes.join(' '));
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined && value !== false) setAttribute(element, name, String(value));
  }
  append(element, children);
  return element;
}

/** @param {Element} parent @param {Child} child */
function append(parent, child) {
  if (Array.isArray(child)) child.forEach((c) => append(parent, c));
  else if (child || child === 0) parent.append(typeof child === 'number' ? child.toLocaleString() : child);
}

/** @param {Element} element @param {string} name @param {string} value */
function setAttribute(element, name, value) {
  // The Content Security Policy blocks the style attribute, but not the CSS object model.
  if (name === 'style' && element instanceof HTMLElement) element.style.cssText = value;
  else element.setAttribute(name, value);
}

/**
 * Replaces the content of an element in place, so that a refresh keeps focus, selection and scroll positions.
 * @param {string} id @param {Child} content
 */
export function render(id, content) {
  const target = document.getElementById(id);
  if (target) patchChildren(target, h('div', {}, content));
}

/** @param {Element} old @param {Element} next */
function patchChildren(old, next) {
  const have = [...old.childNodes];
  const want = [...next.childNodes];
  have.slice(want.length).forEach((node) => node.remove());
  want.forEach((node, i) => (have[i] ? patch(have[i], node) : old.append(node)));
}

/** @param {ChildNode} old @param {ChildNode} next */
function patch(old, next) {
  if (old.isEqualNode(next)) return;
  if (!(old instanceof Element && next instanceof Element) || old.tagName !== next.tagName) {
    old.replaceWith(next);
    return;
  }
  for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  const value = isField(next) ? next.value : '';
  patchChildren(old, next);
  if (isField(old) && old !== document.activeElement) old.value = value;
}

/** @param {unknown} node @returns {node is HTMLInputElement | HTMLSelectElement} */
export function isField(node) {
  return node instanceof HTMLInputElement || node instanceof HTMLSelectElement;
}
