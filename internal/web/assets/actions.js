// SPDX-License-Identifier: Apache-2.0

import { call, messageOf } from './api.js';
import { h, render } from './dom.js';
import { capitalize, kindNames } from './format.js';
import { detailURL, refParams } from './route.js';
import { toast } from './widgets.js';

/** @param {string} action @param {string} kind */
function effectOf(action, kind) {
  const cron = kind.startsWith('cron');
  return {
    trigger: 'A Job starts now, even if another run is active.',
    suspend: cron ? 'It starts no new Jobs. Its active Jobs continue.' : 'Its running pods are stopped.',
    resume: cron ? 'It may start its last missed run immediately.' : 'It continues with new pods.',
    retry: 'The work that failed runs again, as a new run.',
    cancel: 'Its pods are stopped, and it cannot be resumed.',
  }[action];
}

/** The server lists only the actions that apply and are permitted. @param {Ref & {actions: string[]}} target */
export function actionButtons(target) {
  return h('div.actions', {}, target.actions?.map((action) => h('button', {
    'data-action': action, 'data-ref': JSON.stringify(refParams(target)), 'aria-label': `${capitalize(action)} ${target.name}`,
  }, capitalize(action))));
}

/** Asks for confirmation and performs the action. @param {string} action @param {Ref} ref @param {() => void} done */
export function confirmAction(action, ref, done) {
  confirm(`${capitalize(action)} ${kindNames[ref.kind]} ${ref.namespace}/${ref.name}?`, h('p', {}, effectOf(action, ref.kind)), capitalize(action), async () => {
    const output = await call('action', { ...ref, action });
    const created = output.match(/^\S+\/(\S+) created/); // as kubectl prints it
    if (action === 'retry' && created) location.hash = detailURL({ kind: ref.kind, namespace: ref.namespace, name: created[1] });
    done();
    return output;
  });
}

/**
 * Shows a dialog that stays open, with the error, if perform fails.
 * @param {string} question @param {Child} content @param {string} label @param {() => Promise<string>} perform
 */
export function confirm(question, content, label, perform) {
  const back = h('button', { autofocus: true }, 'Go back');
  const proceed = h('button.primary', {}, label);
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog', { 'aria-labelledby': 'question' },
    h('h2', { id: 'question' }, question), content, h('p', { id: 'action-error', role: 'alert' }), h('div.actions', {}, back, proceed)));
  back.addEventListener('click', () => dialog.close());
  dialog.addEventListener('close', () => dialog.remove());
  dialog.addEventListener('change', () => proceed.toggleAttribute('disabled', false));
  proceed.addEventListener('click', async () => {
    proceed.toggleAttribute('disabled', true); // a request that got no response may still have worked
    try {
      toast(await perform());
      dialog.close();
    } catch (error) {
      render('action-error', messageOf(error));
    }
  });
  document.body.append(dialog);
  dialog.showModal();
}
