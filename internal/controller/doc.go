// SPDX-License-Identifier: Apache-2.0

// Package controller groups the controllers, one per subpackage. Each reads the shared informer caches, asks its package under core
// for a plan, and sends the writes. Controllers share packages reconcile and informers, and never import each other.
package controller
