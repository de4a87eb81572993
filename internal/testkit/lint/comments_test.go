package lint

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// Every package has a package comment in one of its files.
func TestPackagesHaveComments(t *testing.T) {
	has := map[string]bool{}
	for _, s := range sources(t) {
		if s.isTest() {
			continue
		}
		dir := path.Dir(s.path)
		has[dir] = has[dir] || s.ast.Doc.Text() != ""
	}
	for dir, ok := range has {
		if !ok {
			t.Errorf("package %s has no comment", dir)
		}
	}
}

// Every exported name has a comment; that of a function or type starts with
// the name.
func TestExportedNamesHaveComments(t *testing.T) {
	for _, s := range sources(t) {
		if s.isTest() || s.isCommand() {
			continue
		}
		for _, d := range s.ast.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if d.Name.IsExported() && exportedReceiver(d) {
					checkDocStartsWithName(t, s, d, d.Name.Name, d.Doc)
				}
			case *ast.GenDecl:
				checkGroup(t, s, d)
			}
		}
	}
}

// checkGroup checks a declaration of types, constants or variables. In a group
// of constants or variables one comment may serve them all.
func checkGroup(t *testing.T, s source, d *ast.GenDecl) {
	t.Helper()
	for _, spec := range d.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			doc := spec.Doc
			if doc == nil && len(d.Specs) == 1 {
				doc = d.Doc
			}
			if spec.Name.IsExported() {
				checkDocStartsWithName(t, s, spec, spec.Name.Name, doc)
			}
		case *ast.ValueSpec:
			if d.Tok == token.IMPORT || d.Doc != nil || spec.Doc != nil || spec.Comment != nil {
				continue
			}
			for _, name := range spec.Names {
				if name.IsExported() {
					t.Errorf("%s: %s has no comment", s.position(name), name.Name)
				}
			}
		}
	}
}

// exportedReceiver reports whether d is a plain function, or a method of an exported type.
func exportedReceiver(d *ast.FuncDecl) bool {
	if d.Recv == nil || len(d.Recv.List) == 0 {
		return true
	}
	typ := d.Recv.List[0].Type
	for {
		switch x := typ.(type) {
		case *ast.StarExpr:
			typ = x.X
		case *ast.IndexExpr: // a generic type with one parameter
			typ = x.X
		case *ast.IndexListExpr:
			typ = x.X
		case *ast.Ident:
			return x.IsExported()
		default:
			return false
		}
	}
}

// checkDocStartsWithName checks that the doc comment exists and starts with the declared name.
func checkDocStartsWithName(t *testing.T, s source, n ast.Node, name string, doc *ast.CommentGroup) {
	t.Helper()
	text := doc.Text()
	if text == "" {
		t.Errorf("%s: %s has no comment", s.position(n), name)
		return
	}
	for _, article := range []string{"A ", "An ", "The "} {
		text = strings.TrimPrefix(text, article)
	}
	if rest, ok := strings.CutPrefix(text, name); !ok || regexp.MustCompile(`^\w`).MatchString(rest) {
		t.Errorf("%s: the comment of %s does not start with it", s.position(n), name)
	}
}

// A line that holds only a comment has at most 120 columns, of which a tab takes four.
func TestCommentsAreWrapped(t *testing.T) {
	const maxColumns = 120
	for _, f := range textFiles(t) {
		if !strings.HasSuffix(f.path, ".go") {
			continue
		}
		for i, line := range strings.Split(string(f.data), "\n") {
			line = strings.ReplaceAll(line, "\t", "    ")
			isComment := strings.HasPrefix(strings.TrimSpace(line), "// ")
			if isComment && utf8.RuneCountInString(line) > maxColumns {
				t.Errorf("%s:%d: the comment is wider than %d columns", f.path, i+1, maxColumns)
			}
		}
	}
}
