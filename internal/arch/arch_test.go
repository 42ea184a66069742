// SPDX-License-Identifier: Apache-2.0

package arch

import (
	"bufio"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/drover-dev/drover/"

// layers orders the packages of both modules. A package may import its own subpackages and those of earlier rows, but no other
// package of its row.
var layers = [][]string{
	{"internal/apis", "internal/core/run", "internal/core/indexset", "internal/core/backoff", "internal/core/podstate", "internal/core/schedule", "internal/core/suggest", "internal/core/gang", "internal/core/pipeline", "internal/atomicfile", "internal/certs", "internal/podlogs", "internal/version", "deploy"},
	{"internal/core/cronjob/spec"},
	{"internal/core/cronjob/record"},
	{"internal/core/cronjob/backfill"},
	{"internal/core/cronjob/graph"},
	{"internal/core/job", "internal/core/cronjob", "internal/core/vcjob", "internal/core/queue", "internal/core/crontab"},
	{"internal/core/cronjob/view", "internal/core/jobflow", "internal/core/annotations"},
	{"internal/core/diagnosis", "internal/core/problem"},
	{"internal/kubeclient"},
	{"internal/testutil"},
	{"internal/controller", "internal/webhook"},
	{"internal/archive", "internal/notify"},
	{"internal/query"},
	{"internal/manager", "internal/recorder", "internal/web"},
	{"internal/server"},
	{"internal/cli"},
	{"cmd"},
	{"standalone/internal/node"},
	{"standalone/internal/recorder"},
	{"standalone/internal/cluster"},
	{"standalone/internal/cli", "standalone/internal/controlplane"},
	{"standalone/cmd"},
}

// pure lists the packages without I/O or state.
var pure = []string{"internal/core"}

// leaves are the packages of k8s.io/kubernetes that compile in seconds; all others belong to the control plane.
var leaves = []string{
	"k8s.io/kubernetes/pkg/fieldpath", "k8s.io/kubernetes/pkg/probe", "k8s.io/kubernetes/third_party/forked/golang/expansion",
	"k8s.io/kubernetes/pkg/kubelet/util/env",
}

// file is one Go file of the project.
type file struct {
	path    string // from the root of the project
	pkg     string // its folder
	test    bool
	fset    *token.FileSet // that of all files
	syntax  *ast.File
	imports []string
}

func TestImportsFollowTheLayers(t *testing.T) {
	for _, f := range files(t) {
		own := layerOf(f.pkg)
		if own < 0 || f.test {
			continue
		}
		for _, imported := range f.imports {
			other, ours := strings.CutPrefix(imported, module)
			if !ours || layerEntry(other) == layerEntry(f.pkg) {
				continue // the same package tree
			}
			switch layer := layerOf(other); {
			case layer < 0:
				t.Errorf("%s imports %s, which has no place in internal/arch: give it one", f.path, other)
			case layer > own:
				t.Errorf("%s imports %s: a package may import only those to its left in\n  apis <- core <- kubeclient <- controller, webhook <- archive, notify <- query <- manager, web <- cli <- cmd <- standalone", f.path, other)
			case layer == own && own > 0 && f.pkg != "cmd":
				t.Errorf("%s imports %s: packages of one layer do not import each other; move what both need below them", f.path, other)
			}
		}
	}
}

func TestControllersShareOnlyTheRuntime(t *testing.T) {
	const controllers = "internal/controller"
	shared := []string{controllers + "/reconcile", controllers + "/informers", controllers + "/gate", controllers + "/reconciletest"}
	for _, f := range files(t) {
		if !isBelow(f.pkg, controllers) || f.test {
			continue
		}
		for _, imported := range f.imports {
			if other := strings.TrimPrefix(imported, module); isBelow(other, controllers) && !slices.Contains(shared, other) {
				t.Errorf("%s imports the controller %s: move what both need to reconcile, informers, gate or core", f.path, other)
			}
		}
	}
}

func TestEveryPackageHasALayer(t *testing.T) {
	for _, f := range files(t) {
		if strings.Contains(f.pkg, "internal/") && f.pkg != "internal/arch" && layerOf(f.pkg) < 0 {
			t.Errorf("%s belongs to no layer: add its package to internal/arch", f.path)
		}
	}
}

func layerOf(pkg string) int {
	for n, layer := range layers {
		for _, p := range layer {
			if pkg == p || isBelow(pkg, p) {
				return n
			}
		}
	}
	return -1
}

// layerEntry returns the entry of layers that contains pkg.
func layerEntry(pkg string) (longest string) {
	for _, layer := range layers {
		for _, p := range layer {
			if (pkg == p || isBelow(pkg, p)) && len(p) > len(longest) {
				longest = p
			}
		}
	}
	return longest
}

// isBelow reports whether a is a folder inside b.
func isBelow(a, b string) bool { return strings.HasPrefix(a, b+"/") }

func TestCoreIsPure(t *testing.T) {
	allowed := []string{
		"bytes", "cmp", "encoding/base64", "encoding/binary", "encoding/hex", "encoding/json", "errors", "fmt", "hash/fnv", "iter", "maps", "math",
		"math/bits", "net/url", "reflect", "regexp", "slices", "sort", "strconv", "strings", "time", "unicode", "unicode/utf8",
	}
	var fset *token.FileSet // all files have the same
	sources := map[string][]*ast.File{}
	for _, f := range files(t) {
		if f.test || !slices.ContainsFunc(pure, func(p string) bool { return f.pkg == p || isBelow(f.pkg, p) }) {
			continue
		}
		for _, imported := range f.imports {
			ok := slices.Contains(allowed, imported) || strings.HasPrefix(imported, module) ||
				strings.HasPrefix(imported, "k8s.io/api/") || strings.HasPrefix(imported, "k8s.io/apimachinery/") || imported == "k8s.io/utils/ptr" || imported == "k8s.io/utils/dump" ||
				imported == "k8s.io/component-helpers/resource" || // the scheduler's sums of requests
				imported == "k8s.io/utils/third_party/forked/golang/btree" || // an ordered set
				imported == "github.com/dustin/go-humanize/english" // "1 pod" and "2 pods"
			if !ok {
				t.Errorf("%s imports %s: pure packages use data packages, API types and k8s.io/apimachinery only", f.path, imported)
			}
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := s.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains([]string{"Now", "Since", "Until", "Sleep", "After", "NewTimer", "NewTicker", "Tick", "AfterFunc", "Local"}, s.Sel.Name) {
					t.Errorf("%s uses time.%s: pure code gets its instants as values", f.path, s.Sel.Name)
				}
			}
			return true
		})
		sources[f.pkg] = append(sources[f.pkg], f.syntax)
		fset = f.fset
	}
	for pkg, syntax := range sources {
		for _, name := range changed(fset, syntax) {
			t.Errorf("%s changes its package variable %s: pure code has no state of its own", pkg, name)
		}
	}
}

// changed returns, sorted, the package variables that a package assigns to outside their declarations.
func changed(fset *token.FileSet, pkg []*ast.File) []string {
	// Imports are not resolved, because only the package's own names matter.
	conf := types.Config{Error: func(error) {}}
	uses := map[*ast.Ident]types.Object{}
	p, _ := conf.Check("", fset, pkg, &types.Info{Uses: uses})
	var names []string
	note := func(target ast.Expr) {
		if id, ok := target.(*ast.Ident); ok {
			if v, ok := uses[id].(*types.Var); ok && v.Parent() == p.Scope() {
				names = append(names, v.Name())
			}
		}
	}
	for _, f := range pkg {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, l := range n.Lhs {
					note(l)
				}
			case *ast.IncDecStmt:
				note(n.X)
			case *ast.RangeStmt:
				note(n.Key)
				note(n.Value)
			}
			return true
		})
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestChangedFindsPackageVariables(t *testing.T) {
	fset := token.NewFileSet()
	var pkg []*ast.File
	for _, text := range []string{
		"package p; import \"nowhere.org/q\"; var a, b, c, d, e = 1, 2, q.Three(), q.Four(), 5",
		"package p; func f(b int) { a = 2; b = 3; c++; d := 1; d = 2; for e = range 3 { e := e; e++ } }",
	} {
		f, err := parser.ParseFile(fset, "", text, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg = append(pkg, f)
	}
	if got, want := changed(fset, pkg), []string{"a", "c", "e"}; !slices.Equal(got, want) {
		t.Errorf("changed are %q, want %q", got, want)
	}
}

// Tests may sleep in a synctest bubble, and between two polls of a condition.
func TestTestsSleepOnlyInPollsAndBubbles(t *testing.T) {
	seen := 0
	for _, f := range files(t) {
		if !f.test || slices.Contains(f.imports, "testing/synctest") {
			continue
		}
		polling := map[ast.Node]bool{}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if loop, ok := n.(*ast.ForStmt); ok && loop.Cond != nil {
				if wait, ok := loop.Post.(*ast.ExprStmt); ok {
					polling[wait.X] = true
				}
			}
			if call, ok := n.(*ast.CallExpr); ok && isSleep(call.Fun) {
				seen++
				if !polling[call] {
					t.Errorf("%s sleeps: wait for a condition, or use testing/synctest", f.fset.Position(call.Pos()))
				}
			}
			return true
		})
	}
	if seen == 0 {
		t.Error("no test polls: nothing was checked")
	}
}

func isSleep(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == "time" && s.Sel.Name == "Sleep"
}

func TestOnlyTheControlPlaneImportsTheHeavyPackages(t *testing.T) {
	for _, f := range files(t) {
		if strings.HasPrefix(f.pkg, "standalone/internal/controlplane") || isBelow(f.pkg, "standalone/test") || f.pkg == "test/upstream-e2e" {
			continue
		}
		for _, imported := range f.imports {
			heavy := strings.HasPrefix(imported, "k8s.io/kubernetes/") || strings.HasPrefix(imported, "go.etcd.io/etcd/server")
			leaf := slices.ContainsFunc(leaves, func(l string) bool { return imported == l || isBelow(imported, l) })
			if heavy && (!leaf || !isBelow(f.pkg, "standalone")) {
				t.Errorf("%s imports %s: it takes minutes to compile and belongs to standalone/internal/controlplane", f.path, imported)
			}
		}
	}
}

// The root module cannot link upstream's controllers, because it does not require k8s.io/kubernetes. An integration test checks the
// packages that the standalone binary links.
func TestNoModuleRequiresVolcano(t *testing.T) {
	for _, name := range []string{"go.mod", "standalone/go.mod"} {
		text, err := os.ReadFile(filepath.Join(root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "volcano.sh/") {
			t.Errorf("%s requires Volcano", name)
		}
		if name == "go.mod" && (strings.Contains(string(text), "k8s.io/kubernetes ") || strings.Contains(string(text), "go.etcd.io/")) {
			t.Errorf("%s requires Kubernetes or etcd", name)
		}
	}
}

func TestEveryFileNamesItsLicence(t *testing.T) {
	for _, f := range files(t) {
		in, err := os.Open(filepath.Join(root(t), f.path))
		if err != nil {
			t.Fatal(err)
		}
		s := bufio.NewScanner(in)
		found := false
		for n := 0; n < 3 && s.Scan(); n++ {
			found = found || strings.HasPrefix(s.Text(), "// SPDX-License-Identifier: Apache-2.0")
		}
		in.Close()
		if !found {
			t.Errorf("%s does not begin with an SPDX line", f.path)
		}
	}
}

// top is the root of the project, from here.
const top = "../.."

func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(top)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// files returns every Go file of the project.
func files(t *testing.T) []file {
	t.Helper()
	all, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("no Go files found: nothing was checked")
	}
	return all
}

// parsed reads the files once, for all tests.
var parsed = sync.OnceValues(func() (all []file, err error) {
	base, err := filepath.Abs(top)
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	err = filepath.WalkDir(base, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); path != base && (strings.HasPrefix(name, ".") || name == "bin" || name == "testdata" || name == "dist" || name == "node_modules") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		syntax, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(base, path)
		if err != nil {
			return err
		}
		f := file{path: filepath.ToSlash(rel), pkg: filepath.ToSlash(filepath.Dir(rel)), test: strings.HasSuffix(path, "_test.go"), fset: fset, syntax: syntax}
		for _, s := range syntax.Imports {
			p, err := strconv.Unquote(s.Path.Value)
			if err != nil {
				return err
			}
			f.imports = append(f.imports, p)
		}
		all = append(all, f)
		return nil
	})
	return all, err
})
