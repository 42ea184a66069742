// SPDX-License-Identifier: Apache-2.0

import { call, messageOf } from './api.js';
import { h, render } from './dom.js';
import { capitalize, kindNames } from './format.js';
import { refParams } from './route.js';

/** @type {Record<string, string>} */
const effects = {
  trigger: 'A Job starts now, even if another run is active.',
  suspend: 'A Job stops its running pods. A CronJob starts no new Jobs.',
  resume: 'A Job continues. A CronJob may start its last missed run immediately.',
  retry: 'The work that failed runs again.',
  cancel: 'Its pods are stopped, and it cannot be resumed.',
};

/** @param {Ref & {actions: List<string>}} target @param {Session} session */
export function actionButtons(target, session) {
  return !session.readOnly && h('div.actions', {}, target.actions?.map((action) => h('button', {
    'data-action': action, 'data-ref': JSON.stringify(refParams(target)), 'aria-label': `${capitalize(action)} ${target.name}`,
  }, capitalize(action))));
}

/** Asks for confirmation and performs the action. @param {string} action @param {Ref} ref @param {() => void} done */
export function confirmAction(action, ref, done) {
  const back = h('button', { autofocus: true }, 'Go back');
  const confirm = h('button.primary', {}, capitalize(action));
  const dialog = /** @type {HTMLDialogElement} */ (h('dialog', { 'aria-labelledby': 'question' },
    h('h2', { id: 'question' }, `${capitalize(action)} ${kindNames[ref.kind]} ${ref.namespace}/${ref.name}?`),
    h('p', {}, effects[action]), h('p', { id: 'action-error', role: 'alert' }), h('div.actions', {}, back, confirm)));
  back.addEventListener('click', () => dialog.close());
  dialog.addEventListener('close', () => dialog.remove());
  confirm.addEventListener('click', async () => {
    confirm.toggleAttribute('disabled', true);
    try {
      render('toast', await call('action', { ...ref, action }));
      setTimeout(() => render('toast', ''), 6000);
      dialog.close();
      done();
    } catch (error) {
      render('action-error', messageOf(error));
    }
  });
  document.body.append(dialog);
  dialog.showModal();
}
