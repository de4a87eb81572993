package lint

import (
	"go/ast"
	"os"
	"regexp"
	"testing"
)

// A test that checks a security guarantee is not removed or renamed unnoticed.
func TestGuaranteesNameTheirTests(t *testing.T) {
	const list = "testdata/guarantees.txt"
	text, err := os.ReadFile(list)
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
	names := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(string(text), -1)
	if len(names) == 0 {
		t.Fatalf("%s names no test", list)
	}
	for _, name := range names {
		if !declared[name] {
			t.Errorf("%s names %s, which does not exist", list, name)
		}
	}
}
