// SPDX-License-Identifier: Apache-2.0

// Package informers provides the informers, cache transforms and indexes that the controllers share.
package informers
