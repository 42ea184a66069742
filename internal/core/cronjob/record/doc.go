// SPDX-License-Identifier: Apache-2.0

// Package record is the record of a CronJob's runs. A run is the work for one scheduled time, and an attempt is one Job for it. Every
// starter consults this record and every view reads it, so they cannot disagree. It decides nothing.
//
// Start reading at Runs, which joins the two stored parts with the Jobs that exist:
//
//	Ledger     what the schedule did at each time, and the Results of years of runs
//	Attempts   the Jobs of backfills, retries, reruns and triggers
//
// stored.go says where they are kept. Users can edit both, so each decoder bounds what it accepts.
package record
