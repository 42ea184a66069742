// SPDX-License-Identifier: Apache-2.0

// Package query provides the read models that the CLI and the dashboard share. It combines live objects with the run archive, and
// never writes. A Source answers questions about one workload with direct requests; an Index adds lists, from informer caches.
package query
