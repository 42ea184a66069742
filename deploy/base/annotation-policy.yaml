# SPDX-License-Identifier: Apache-2.0
# Warns of an unknown drover.dev annotation on a Job, a CronJob or their templates, of a start condition among their labels, and of
# skipped dates that look swapped. It rejects nothing.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: drover-unknown-annotations
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [batch], apiVersions: [v1], resources: [jobs, cronjobs], operations: [CREATE, UPDATE]}
  # A warning about an object that a controller creates would only fill the controller's log.
  matchConditions:
  - name: not-created-by-a-controller
    expression: "oldObject != null || !dyn(object.metadata).?ownerReferences.orValue([]).exists(r, r.?controller.orValue(false))"
  variables:
  # Keep it equal to annotations.Known.
  - name: known
    expression: >-
      ['after', 'after-timeout', 'avoid-failed-nodes', 'backfill', 'backoff', 'catch-up', 'catch-up-limit', 'concurrency', 'day-filter',
      'day-match', 'deadline', 'dst', 'due-within', 'group', 'group-limit', 'host-filesystem', 'host-process', 'imported-source',
      'items', 'ledger', 'max-active', 'not-before',
      'notify', 'notify-after', 'on-edit', 'oom-retry', 'overrides', 'prune-terminated', 'pruned', 'rerun-of', 'respect-concurrency',
      'respect-minimum', 'retain-failed-logs', 'retry-of', 'retry-state', 'run-env', 'run-of', 'scheduled-by', 'skip-dates', 'spread',
      'start-state', 'start-timeout', 'start-timeout-from', 'suspend', 'ttl-when-aborted']
  # Drover's prefix and its near misses. Keep it equal to suggest.CutPrefix.
  - name: prefix
    expression: "'(?i)^(drover(-?dev|[.][a-z]+)?|(dorver|drvoer|droevr|drovre|drovr|drver|droer)[.]dev)/'"
  # The unknown keys after and before this request: of the object, its Job template and its pod template.
  - name: unknown
    expression: >-
      (oldObject == null ? [dyn(object)] : [dyn(object), dyn(oldObject)]).map(o,
      (request.kind.kind == 'Job' ? [o, o.spec.template] : [o, o.spec.jobTemplate, o.spec.jobTemplate.spec.template]).map(part,
      part.?metadata.?annotations.orValue({}).filter(key, key.matches(variables.prefix) &&
      !(key.startsWith('drover.dev/') && key.substring(11) in variables.known))))
  - name: added
    expression: >-
      (variables.unknown[0][0] + variables.unknown[0][1] + variables.unknown[0][?2].orValue([])).filter(key,
      oldObject == null || !variables.unknown[1].exists(keys, key in keys))
  # CEL has no edit distance. These known keys have about the length and the letters of the first unknown one.
  - name: near
    expression: >-
      [string(variables.added[0]).split('/')[1].lowerAscii()].map(name, variables.known.filter(k, size(k) - size(name) in [-1, 0, 1] &&
      size(k.split('').filter(c, !name.contains(c))) + size(name.split('').filter(c, !k.contains(c))) <= 2))[0]
  # The start conditions that are labels and not annotations, after and before this request. On pods, the group is Drover's own label.
  - name: labels
    expression: >-
      (oldObject == null ? [dyn(object)] : [dyn(object), dyn(oldObject)]).map(o,
      (request.kind.kind == 'Job' ? [o] : [o, o.spec.jobTemplate]).map(part, part.?metadata.?labels.orValue({}).filter(key,
      key.matches(variables.prefix + '(after|group|not-before|skip-dates|day-filter)$') &&
      !part.?metadata.?annotations[?key].hasValue() && !o.spec.?jobTemplate.?metadata.?annotations[?key].hasValue())))
  - name: addedLabels
    expression: >-
      (variables.labels[0][0] + variables.labels[0][?1].orValue([])).filter(key,
      oldObject == null || !variables.labels[1].exists(keys, key in keys))
  - name: dates
    expression: "[object, oldObject].map(o, o == null ? '' : string(dyn(o).metadata.?annotations[?'drover.dev/skip-dates'].orValue('')))"
  # The days between the ends of each yearly range, in a leap year. Keep the limit equal to that of pipeline.Dates.Warnings.
  - name: swapped
    expression: >-
      variables.dates[0] == variables.dates[1] ? [] :
      variables.dates[0].findAll('[-0-9]+[.][.][-0-9]+', 20).filter(r, r.matches('^[0-9]{2}-[0-9]{2}[.][.][0-9]{2}-[0-9]{2}$') &&
      [timestamp('2024-' + r.substring(0, 5) + 'T00:00:00Z').getDayOfYear() -
      timestamp('2024-' + r.substring(7) + 'T00:00:00Z').getDayOfYear()].all(gap, gap > 0 && gap <= 32))
  validations:
  - expression: size(variables.addedLabels) == 0
    messageExpression: "'the label ' + string(variables.addedLabels[0]) + ' is no start condition: set it under metadata.annotations'"
  - expression: size(variables.swapped) == 0
    messageExpression: >-
      'the range ' + variables.swapped[0] + ' in drover.dev/skip-dates skips most of each year; did you mean ' +
      variables.swapped[0].substring(7) + '..' + variables.swapped[0].substring(0, 5) + '?'
  - expression: size(variables.added) == 0
    messageExpression: >-
      'Drover has no annotation ' + variables.added.map(key, string(key)).join(' or ') +
      (size(variables.near) == 0 ? '' : '; did you mean drover.dev/' + variables.near.join(' or drover.dev/') + '?')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: drover-unknown-annotations
spec:
  policyName: drover-unknown-annotations
  validationActions: [Warn]
