// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
)

const (
	module = "github.com/drover-dev/drover/"
	header = `// SPDX-License-Identifier: Apache-2.0
// Generated from the Go types of the API's responses by "make generate". DO NOT EDIT.
`
)

// renamed has the types whose name the DOM already uses. Types are aliases and not interfaces, so that tsc reports such a clash.
var renamed = map[string]string{"Event": "WorkloadEvent"}

// generator collects the declarations of named types.
type generator struct {
	root     string
	types    map[string]reflect.Type // by TypeScript name
	declared map[string]string
	errs     []error
}

// declarations returns the type Endpoints, which maps each path to its response, and the types that it needs. root is the module's.
func declarations(root string, responses map[string]reflect.Type) (string, error) {
	g := &generator{root: root, types: map[string]reflect.Type{}, declared: map[string]string{}}
	var b strings.Builder
	b.WriteString(header + "\ntype Endpoints = {\n")
	for _, route := range slices.Sorted(maps.Keys(responses)) {
		t := responses[route]
		if t.Kind() == reflect.Pointer { // a handler returns nil only with an error
			t = t.Elem()
		}
		fmt.Fprintf(&b, "  '%s': %s;\n", route, g.typeOf(t))
	}
	b.WriteString("};\n")
	for _, name := range slices.Sorted(maps.Keys(g.declared)) {
		fmt.Fprintf(&b, "\ntype %s =%s;\n", name, g.declared[name])
	}
	return b.String(), errors.Join(g.errs...)
}

// typeOf returns the TypeScript type of t's JSON form.
func (g *generator) typeOf(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		g.errs = append(g.errs, fmt.Errorf("a %v can be null: make it a value, or a field with omitempty", t))
		return "unknown"
	case implements[encoding.TextMarshaler](t): // such as time.Time
		return "string"
	case implements[json.Marshaler](t): // only its code knows its form
	case kind == reflect.Bool:
		return "boolean"
	case kind >= reflect.Int && kind <= reflect.Float64:
		return "number"
	case kind == reflect.String:
		return g.enumeration(t)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8: // in base64
		return "string"
	case kind == reflect.Slice, kind == reflect.Array:
		return g.typeOf(t.Elem()) + "[]"
	case kind == reflect.Map:
		return fmt.Sprintf("Partial<Record<%s, %s>>", g.typeOf(t.Key()), g.typeOf(t.Elem()))
	case kind == reflect.Struct && t.Name() == "":
		return g.object(t)
	case kind == reflect.Struct:
		return g.declare(t, func() string { return " " + g.object(t) })
	}
	g.errs = append(g.errs, fmt.Errorf("the JSON form of %v is unknown: use a struct, a slice, a map or a basic type", t))
	return "unknown"
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// enumeration returns the union of the constants of a string type, or "string" if this module declares none.
func (g *generator) enumeration(t reflect.Type) string {
	dir, ours := strings.CutPrefix(t.PkgPath(), module)
	if !ours {
		return "string"
	}
	values, err := constants(path.Join(g.root, dir), t.Name())
	if err != nil {
		g.errs = append(g.errs, fmt.Errorf("reading the constants of %v: %w", t, err))
	}
	if len(values) == 0 {
		return "string"
	}
	return g.declare(t, func() string { return "\n  | '" + strings.Join(values, "'\n  | '") + "'" })
}

// declare returns the name of t, and defines it on first use.
func (g *generator) declare(t reflect.Type, define func() string) string {
	name := nameOf(t)
	switch other := g.types[name]; other {
	case nil:
		g.types[name] = t // before its definition, which may refer to it
		g.declared[name] = define()
	case t:
	default:
		g.errs = append(g.errs, fmt.Errorf("%v and %v would both be named %s: rename one", t, other, name))
	}
	return name
}

// nameOf prefixes the types of other packages than query and web with their package, so diagnosis.State is DiagnosisState.
func nameOf(t reflect.Type) string {
	name, pkg := capitalize(t.Name()), capitalize(path.Base(t.PkgPath()))
	if pkg != "Query" && pkg != "Web" && pkg != name {
		name = pkg + name
	}
	if other := renamed[name]; other != "" {
		return other
	}
	return name
}

func capitalize(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

func (g *generator) object(t reflect.Type) string {
	var b strings.Builder
	b.WriteString("{\n")
	for _, f := range fieldsOf(t) {
		if f.omitted && f.typ.Kind() == reflect.Pointer {
			f.typ = f.typ.Elem()
		}
		if f.omitted || f.optional {
			f.name += "?"
		}
		fmt.Fprintf(&b, "  %s: %s;\n", f.name, g.typeOf(f.typ))
	}
	return b.String() + "}"
}

// field is a member of a JSON object.
type field struct {
	name     string
	typ      reflect.Type
	omitted  bool // when it is empty, so it is never null
	optional bool // it comes from an embedded pointer
	depth    int  // of embedding
}

// fieldsOf returns the members that encoding/json writes for a struct. Of two with one name, the less deeply embedded one wins, and at
// the same depth neither does.
func fieldsOf(t reflect.Type) (visible []field) {
	all := appendFields(nil, t, field{})
	for i, f := range all {
		hidden := false
		for j, other := range all {
			hidden = hidden || i != j && other.name == f.name && other.depth <= f.depth
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

func appendFields(all []field, t reflect.Type, outer field) []field {
	for f := range t.Fields() {
		tag := strings.Split(f.Tag.Get("json"), ",")
		name, options := tag[0], tag[1:]
		embedded, inner := f.Type, field{optional: outer.optional, depth: outer.depth + 1}
		if embedded.Kind() == reflect.Pointer {
			embedded, inner.optional = embedded.Elem(), true
		}
		switch {
		case f.Anonymous && name == "" && embedded.Kind() == reflect.Struct:
			all = appendFields(all, embedded, inner)
		case f.IsExported() && name != "-":
			omitted := slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")
			all = append(all, field{cmp.Or(name, f.Name), f.Type, omitted, outer.optional, outer.depth})
		}
	}
	return all
}
