# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: drover
description: Drover's controllers for Jobs, CronJobs and Volcano Jobs, and its run history and dashboard
type: application
keywords: [batch, job, cronjob, volcano]
version: 0.4.0
appVersion: "0.4.0"
