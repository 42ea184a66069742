// SPDX-License-Identifier: Apache-2.0

import { encode } from './route.js';

/** Moves the token out of the address bar, so that copied URLs do not contain it. */
export function storeToken() {
  const token = new URLSearchParams(location.search).get('token');
  if (!token) return;
  localStorage.setItem('token', token);
  history.replaceState(null, '', `/${location.hash}`);
}

/** An error response, with a message for the user. */
export class ResponseError extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Sends a request, and throws an Error with a message for the user unless it succeeds. @param {string} url @param {RequestInit} init */
export async function request(url, init = {}) {
  const token = localStorage.getItem('token');
  const headers = { 'X-Requested-With': 'drover', ...(token && { Authorization: `Bearer ${token}` }), ...init.headers };
  const response = await fetch(url, { ...init, headers }).catch(() => {
    throw new Error('The dashboard server is not responding. Is it still running?');
  });
  if (response.ok || response.status === 304) return response;
  throw new ResponseError(response.status, (await response.text()).trim() || response.statusText);
}

/** After this long, a response is requested without its tag, so that drover-server checks all permissions again. */
const maxTagMillis = 60_000;

/** The last responses of this page that drover-server has tagged, by URL. @type {Map<string, {tag: string, text: string, at: number}>} */
const tagged = new Map();
addEventListener('hashchange', () => tagged.clear());

/**
 * Calls the API.
 * @template {keyof Endpoints} Name
 * @param {Name} name @param {Params} params
 * @returns {Promise<Endpoints[Name]>}
 */
export async function call(name, params = {}) {
  const url = `/api/${name}${encode(params)}`;
  if (name === 'action' || name === 'backfill') return parse(await (await request(url, { method: 'POST' })).text());
  for (const [key, { at }] of tagged) if (Date.now() - at > maxTagMillis) tagged.delete(key);
  const last = tagged.get(url);
  const response = await request(url, { headers: last ? { 'If-None-Match': last.tag } : {} });
  if (last && response.status === 304) return parse(last.text);
  const [tag, text] = [response.headers.get('ETag'), await response.text()];
  if (tag) tagged.set(url, { tag, text, at: last?.at ?? Date.now() });
  return parse(text);
}

/** Go encodes a nil slice or map as null, and types.d.ts has no null. An empty array serves as either. @param {string} text */
const parse = (text) => JSON.parse(text, (_, value) => value ?? []);

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const statusOf = (error) => (error instanceof ResponseError ? error.status : 0);
