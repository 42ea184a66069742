// SPDX-License-Identifier: Apache-2.0

// Package record is the stored history of a CronJob's runs: the Ledger of what the schedule did at each time, and the Results of years
// of runs. It decides nothing.
//
// Start reading at Ledger. stored.go says where it is kept. Users can edit it, so each decoder bounds what it accepts.
package record
