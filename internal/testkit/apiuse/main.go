// Command apiuse prints a Go file that uses every exported name of the given packages, with its exact type. A file
// generated from a release compiles against a later commit only if the API is still compatible. This catches changes
// that apidiff misses: those to the fields and methods of aliased types, and of internal types that exported
// functions take or return. The script .ci/api runs it.
//
//	apiuse ./server ./conf
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	packages, err := load(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(generate(packages))
}

// load reads the compiler's export data of the packages that the patterns match.
func load(patterns []string) ([]*types.Package, error) {
	cmd := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, patterns...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	files := make(map[string]string)
	imp := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	var packages []*types.Package
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
		p, err := imp.Import(path)
		if err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}
