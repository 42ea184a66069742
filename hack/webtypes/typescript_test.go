// SPDX-License-Identifier: Apache-2.0

package main

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-dev/drover/internal/query"
)

func TestDeclarationsFollowEncodingJSON(t *testing.T) {
	type inner struct {
		Hidden bool `json:"name"`
		Count  int  `json:"count"`
	}
	type response = struct {
		*inner

		Name       string           `json:"name"`
		At         time.Time        `json:"at,omitzero"`
		Always     []string         `json:"always"`
		Sometimes  []string         `json:"sometimes,omitempty"`
		Code       *int32           `json:"code,omitempty"`
		Resolution query.Resolution `json:"resolution"`
		Event      *query.Event     `json:"-"`
	}
	got, err := declarations("../..", map[string]reflect.Type{"x": reflect.TypeFor[*response]()})
	if err != nil {
		t.Fatal(err)
	}
	const want = `'x': {
  count?: number;
  name: string;
  at?: string;
  always: string[];
  sometimes?: string[];
  code?: number;
  resolution: Resolution;
};
};

type Resolution =
  | ''
  | 'recovered'
`
	_, got, _ = strings.Cut(got, "type Endpoints = {\n  ")
	if diff := cmp.Diff(want, got[:min(len(got), len(want))]); diff != "" {
		t.Errorf("declarations (-want +got):\n%s", diff)
	}
}

func TestAValueOfUnknownFormIsAnError(t *testing.T) {
	for _, response := range []reflect.Type{reflect.TypeFor[map[string]any](), reflect.TypeFor[struct{ Code *int }]()} {
		if _, err := declarations("../..", map[string]reflect.Type{"x": response}); err == nil {
			t.Errorf("%v was accepted", response)
		}
	}
}
