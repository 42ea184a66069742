// SPDX-License-Identifier: Apache-2.0

// Command webtypes writes internal/web/types.d.ts: the JSON responses of the dashboard's API as TypeScript types. It is run by
// `make generate` and takes no arguments.
//
// It starts from the handlers' result types and follows encoding/json's rules, except that nothing is null: the dashboard reads a nil
// slice or map as an empty one, and a pointer must be omitted when it is nil.
package main

import (
	"log"
	"os"

	"github.com/drover-dev/drover/internal/web"
)

// go generate runs in the directory of the directive, internal/web.
const (
	root   = "../.."
	output = "types.d.ts"
)

func main() {
	text, err := declarations(root, web.Responses())
	if err == nil {
		err = os.WriteFile(output, []byte(text), 0o644)
	}
	if err != nil {
		log.Fatalf("generating %s: %v", output, err)
	}
}
