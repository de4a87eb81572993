package lint

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Each guarantee of SECURITY.md names a test, and that test exists.
func TestGuaranteesNameTheirTests(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root(t), "SECURITY.md"))
	if err != nil {
		t.Fatal(err)
	}
	declared := make(map[string]bool)
	for _, s := range sources(t) {
		for _, d := range s.ast.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.isTest() {
				declared[f.Name.Name] = true
			}
		}
	}
	names := regexp.MustCompile("`(Test\\w+)`").FindAllSubmatch(page, -1)
	if len(names) == 0 {
		t.Fatal("SECURITY.md names no test")
	}
	for _, name := range names {
		if !declared[string(name[1])] {
			t.Errorf("SECURITY.md names %s, which does not exist", name[1])
		}
	}
}
