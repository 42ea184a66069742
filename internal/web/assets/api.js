// SPDX-License-Identifier: Apache-2.0

import { encode } from './route.js';

/** Moves the token out of the address bar, so that copied URLs do not contain it. */
export function storeToken() {
  const token = new URLSearchParams(location.search).get('token');
  if (!token) return;
  localStorage.setItem('token', token);
  history.replaceState(null, '', `/${location.hash}`);
}

/**
 * Calls the API, and throws an Error with a message for the user.
 * @template {keyof Endpoints} Name
 * @param {Name} name @param {Params} params
 * @returns {Promise<Endpoints[Name]>}
 */
export async function call(name, params = {}) {
  const response = await fetch(`/api/${name}${encode(params)}`, {
    method: name === 'action' ? 'POST' : 'GET',
    headers: { Authorization: `Bearer ${localStorage.getItem('token')}` },
  }).catch(() => {
    throw new Error('The dashboard server is not responding. Is "drover ui" still running?');
  });
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));
