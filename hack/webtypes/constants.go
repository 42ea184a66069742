// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// constants returns the values of the string constants of a type, from the source of its package. Reflection cannot list them.
func constants(dir, typeName string) (values []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".go") || strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, entry.Name()), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, expr := range constantsIn(file, typeName) {
			literal, ok := expr.(*ast.BasicLit)
			if !ok {
				return nil, nil // a union without its value would be wrong, so the type is a plain string
			}
			value, err := strconv.Unquote(literal.Value)
			if err != nil {
				return nil, err
			}
			values = append(values, value)
		}
	}
	return values, nil
}

func constantsIn(file *ast.File, typeName string) (values []ast.Expr) {
	for _, decl := range file.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		for _, spec := range group.Specs {
			constant := spec.(*ast.ValueSpec)
			if name, ok := constant.Type.(*ast.Ident); ok && name.Name == typeName {
				values = append(values, constant.Values...)
			}
		}
	}
	return values
}
