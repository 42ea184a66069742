// SPDX-License-Identifier: Apache-2.0

// Package start decides when a Job or Volcano Job with start conditions may create its first pod. It is pure.
//
//	created ──► waits for upstreams ──► waits for a slot in its group ──► admitted ──► finished
//	                   │                            ▲                        │
//	                   └──► failed                  └─────── suspended ◄─────┘
//
// The conditions fail closed: a Job waits while one is invalid or cannot be checked. There is no lock object. A Job's admission is
// part of its own status, and is stored before its first pod is created.
//
// Start reading at Await, then at Line. gate.Gate applies both to the controllers' caches.
package start
