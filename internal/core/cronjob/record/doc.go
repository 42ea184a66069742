// SPDX-License-Identifier: Apache-2.0

// Package record is the stored history of a CronJob's runs. A run is the work for one scheduled time, and an attempt is one Job for it.
// A Ledger has what the schedule did at each time, the attempts of the runs that were repaired or backfilled, and the Results of years
// of runs.
//
// Start reading at Ledger, then at Ledger.Run. stored.go says where it is kept. Users can edit it, so each decoder bounds what it
// accepts.
package record
