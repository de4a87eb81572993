package bottleneck

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Source is the source code of a program and of its dependencies. A package is analyzed when it is first needed.
type Source struct {
	packages map[string]*sourcePackage // by import path, and by directory
}

type sourcePackage struct {
	path     string
	isOwn    bool // it is in the program's module
	files    []string
	analysis *analysis // nil until it is needed
}

// position is a line of a package's file.
type position struct {
	pkg  string // import path
	file string // without its directory
	line int
}

var (
	// literalName matches the name that the compiler gives to a function literal, or to the body of a loop in one.
	literalName = regexp.MustCompile(`\.(func)?\d+(-range\d+)*$`)
	// wrapperName matches a function that the compiler makes for a go or defer statement, at that statement's line.
	wrapperName = regexp.MustCompile(`\.(go|defer)wrap\d+$`)
	// moduleVersion matches what -trimpath leaves of a dependency's version in a file's name.
	moduleVersion = regexp.MustCompile(`@v[^/]*`)
)

// LoadSource lists the files of the program whose main package is in dir.
func LoadSource(dir string) (*Source, error) {
	const format = `{{.ImportPath}}	{{and .Module .Module.Main}}	{{.Dir}}	{{join .GoFiles "\t"}}`
	list := exec.Command("go", "list", "-deps", "-f", format, ".")
	list.Dir, list.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	var stderr strings.Builder
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages of %s: %w: %s", dir, err, &stderr)
	}
	s := &Source{packages: map[string]*sourcePackage{}}
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		p := &sourcePackage{path: fields[0], isOwn: fields[1] == "true"}
		for _, name := range fields[3:] {
			p.files = append(p.files, filepath.Join(fields[2], name))
		}
		if !implementsLocks(p.path) {
			s.packages[p.path], s.packages[filepath.ToSlash(fields[2])] = p, p
		}
	}
	return s, nil
}

// implementsLocks reports whether a package is beneath the locks that are measured.
func implementsLocks(pkg string) bool {
	return pkg == "runtime" || pkg == "sync" || pkg == "internal/sync"
}

// findPackage returns the package of a file that the program names, or nil. A function's name would not do: a function
// literal is named after the function into which its own was inlined.
func (s *Source) findPackage(file string) *sourcePackage {
	dir := path.Dir(file)
	return cmp.Or(s.packages[dir], s.packages[moduleVersion.ReplaceAllString(dir, "")])
}

// isOwnFunction reports whether a function is named after a package of the program's module, and is not a literal.
func (s *Source) isOwnFunction(function string) bool {
	if literalName.MatchString(function) {
		return false
	}
	function, _, _ = strings.Cut(function, "[")
	dir, name := path.Split(function)
	name, _, _ = strings.Cut(name, ".")
	p := s.packages[dir+name]
	return name == "main" || (p != nil && p.isOwn)
}

// listHeldLocks returns the locks that are held in the innermost call of a stack.
func (s *Source) listHeldLocks(stack []frame) ([]acquisition, error) {
	state := &effect{}
	for i, f := range stack {
		p := s.findPackage(f.file)
		if p == nil && strings.HasSuffix(f.file, ".go") && s.isOwnFunction(f.function) {
			return nil, fmt.Errorf("%w: it has no %s", ErrWrongSource, f.file)
		}
		if p == nil || wrapperName.MatchString(f.function) {
			continue
		}
		if err := p.analyze(); err != nil {
			return nil, err
		}
		at := position{p.path, path.Base(f.file), f.line}
		if p.isOwn && !p.analysis.fitsFrame(f, at) {
			return nil, fmt.Errorf("%w: %s is not at %s:%d", ErrWrongSource, f.function, at.file, at.line)
		}
		state = state.then(p.analysis.lines[lineKey{at, literalName.MatchString(f.function)}])
		// Unlock releases the lock before it wakes a waiter, which is most of its time. The line of a deferred Unlock
		// does not say which lock that is, but it is nearly always the last one taken.
		isInUnlock := i+1 < len(stack) && strings.HasSuffix(stack[i+1].function, "Mutex).Unlock")
		if isInUnlock && !p.analysis.unlockLines[at] && len(state.held) > 0 {
			state = state.then(&effect{released: []string{state.held[len(state.held)-1].lock}})
		}
	}
	return state.held, nil
}

// analyze parses the package and follows its locks, unless that has been done.
func (p *sourcePackage) analyze() error {
	if p.analysis != nil {
		return nil
	}
	fileSet := token.NewFileSet()
	var files []*ast.File
	for _, name := range p.files {
		file, err := parser.ParseFile(fileSet, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	// Only the package's own types and functions are needed. Without an importer the checker reports many errors, but
	// still resolves those.
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check(p.path, fileSet, files, info)
	p.analysis = analyzeFiles(p.path, fileSet, files, info)
	return nil
}

// ErrWrongSource means that the source does not fit the samples.
var ErrWrongSource = errors.New("the program was built from other source")

// fitsFrame reports whether the source has a frame's function at its line, as far as that can be told.
func (a *analysis) fitsFrame(f frame, at position) bool {
	if literalName.MatchString(f.function) || !strings.HasSuffix(at.file, ".go") {
		return true
	}
	parts := strings.FieldsFunc(f.function, func(r rune) bool { return strings.ContainsRune(".[-", r) })
	return slices.Contains(parts, a.functionNames[at]) || slices.Contains(parts, "init")
}
