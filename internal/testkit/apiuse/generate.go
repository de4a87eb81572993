package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A generator builds the Go file that uses the API. It emits line directives, so that a compile error names the
// affected API identifier instead of a line of the generated file.
type generator struct {
	body        strings.Builder          // the generated functions that use the API
	helpers     strings.Builder          // the generic helper functions that emitSignatureCheck generates
	imports     map[string]string        // import names, by package path
	publicNames map[types.Type]string    // qualified name of the exported alias for each aliased type
	visited     map[*types.TypeName]bool // internal types whose members have been emitted
	numNames    int                      // number of identifiers generated so far
}

// generate returns the source of a Go file that uses every exported, non-generic name of the packages.
func generate(packages []*types.Package) string {
	g := &generator{imports: map[string]string{}, publicNames: map[types.Type]string{}, visited: map[*types.TypeName]bool{}}
	var objects []types.Object
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if !o.Exported() || isGeneric(o.Type()) {
				continue
			}
			objects = append(objects, o)
			if alias, ok := o.(*types.TypeName); ok && alias.IsAlias() {
				g.publicNames[types.Unalias(o.Type())] = g.qualify(p) + "." + name
			}
		}
	}
	for _, o := range objects {
		g.emitObjectCheck(o)
	}
	var head strings.Builder
	for _, path := range slices.Sorted(maps.Keys(g.imports)) {
		if name := g.imports[path]; strings.Contains(g.body.String(), name+".") {
			fmt.Fprintf(&head, "import %s %q\n", name, path)
		}
	}
	return "package program\n" + head.String() + g.helpers.String() + g.body.String()
}

func isGeneric(t types.Type) bool {
	g, ok := t.(interface{ TypeParams() *types.TypeParamList })
	return ok && g.TypeParams().Len() > 0
}

var nonWordPattern = regexp.MustCompile(`\W`)

// qualify returns the name under which the generated file imports p.
func (g *generator) qualify(p *types.Package) string {
	g.imports[p.Path()] = "_" + nonWordPattern.ReplaceAllString(p.Path(), "_") + "_pkg"
	return g.imports[p.Path()]
}

func (g *generator) newName() string {
	g.numNames++
	return fmt.Sprint("v", g.numNames)
}

// emit writes one statement. A line directive before it makes the compiler show apiName as the file name in errors.
func (g *generator) emit(apiName, format string, args ...any) {
	fmt.Fprintf(&g.body, "//line %s:1\n%s\n", apiName, fmt.Sprintf(format, args...))
}

// emitObjectCheck emits a function that uses the package-level object o.
func (g *generator) emitObjectCheck(o types.Object) {
	apiName, name := o.Pkg().Name()+"."+o.Name(), g.qualify(o.Pkg())+"."+o.Name()
	g.emit(apiName, "func _() {")
	switch o.(type) {
	case *types.Const:
		g.emit(apiName, "const _ = %s", name)
		if b, ok := o.Type().(*types.Basic); !ok || b.Info()&types.IsUntyped == 0 {
			g.emitTypeCheck(apiName, name, o.Type())
		}
	case *types.TypeName:
		g.emit(apiName, "var v %s", name)
		g.emitMemberChecks(apiName, "v", types.Unalias(o.Type()))
	default:
		g.emitTypeCheck(apiName, name, o.Type())
	}
	g.emit(apiName, "}")
}

// emitMemberChecks emits statements that use the exported fields and methods of the variable v. If t is comparable, it
// also emits a comparison.
func (g *generator) emitMemberChecks(apiName, v string, t types.Type) {
	g.emit(apiName, "_ = %s", v)
	if types.Comparable(t) {
		g.emit(apiName, "_ = %[1]s == %[1]s", v)
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for f := range s.Fields() {
			if f.Exported() {
				g.emitTypeCheck(apiName+"."+f.Name(), v+"."+f.Name(), f.Type())
			}
		}
	}
	if i, ok := t.Underlying().(*types.Interface); !ok {
		t = types.NewPointer(t)
	} else if name, ok := g.formatType(i); ok {
		// Check that a user's type with exactly these methods still implements the interface.
		g.emit(apiName, "%s = (%s)(nil)", v, name)
	}
	for m := range types.NewMethodSet(t).Methods() {
		if o := m.Obj(); o.Exported() {
			g.emitTypeCheck(apiName+"."+o.Name(), v+"."+o.Name(), m.Type())
		}
	}
}

// emitTypeCheck emits statements that compile only if expr has exactly the type t. If code outside the module cannot
// name t, it checks the components of t instead, such as its elements, fields and methods.
func (g *generator) emitTypeCheck(apiName, expr string, t types.Type) {
	v := g.newName()
	g.emit(apiName, "%s := %s; _ = %[1]s", v, expr)
	if name, ok := g.formatType(t); ok {
		g.emit(apiName, "var _ *%s = &%s", name, v)
		return
	}
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		g.emitTypeCheck(apiName, "*"+v, t.Elem())
	case *types.Slice:
		g.emitTypeCheck(apiName, v+"[0]", t.Elem())
	case *types.Map:
		g.emit(apiName, "for _, element := range %s {", v)
		g.emitTypeCheck(apiName, "element", t.Elem())
		g.emit(apiName, "}")
	case *types.Signature:
		g.emitSignatureCheck(apiName, v, t)
	case *types.Named:
		if !g.visited[t.Obj()] {
			g.visited[t.Obj()] = true
			g.emitMemberChecks(apiName, v, t)
		}
	}
}

// emitSignatureCheck emits a check for the type of each parameter and result of the function f. It obtains a value of
// each type through type inference on a generic helper function.
func (g *generator) emitSignatureCheck(apiName, f string, s *types.Signature) {
	vars := slices.AppendSeq(slices.Collect(s.Params().Variables()), s.Results().Variables())
	names := make([]string, len(vars))
	for i := range names {
		names[i] = g.newName()
	}
	params := slices.Clone(names[:s.Params().Len()])
	if s.Variadic() {
		last := len(params) - 1
		params[last] = "..." + params[last]
		vars[last] = types.NewParam(0, nil, "", vars[last].Type().(*types.Slice).Elem())
	}
	split, all := g.newName(), strings.Join(names, ", ")
	fmt.Fprintf(&g.helpers, "func %s[%s any](func(%s) (%s)) (%[2]s) { panic(0) }\n",
		split, all, strings.Join(params, ", "), strings.Join(names[len(params):], ", "))
	g.emit(apiName, "%s := %s(%s)", all, split, f)
	for i, v := range vars {
		g.emitTypeCheck(apiName, names[i], v.Type())
	}
}

// formatType returns t in Go syntax, and reports whether code outside the module is able to name the type.
func (g *generator) formatType(t types.Type) (name string, ok bool) {
	ok = true
	var spell func(t types.Type) string
	tuple := func(t *types.Tuple, variadic bool) string {
		var list []string
		for v := range t.Variables() {
			list = append(list, spell(v.Type()))
		}
		if variadic {
			list[len(list)-1] = "..." + strings.TrimPrefix(list[len(list)-1], "[]")
		}
		return "(" + strings.Join(list, ", ") + ")"
	}
	spell = func(t types.Type) string {
		switch t := types.Unalias(t).(type) {
		case *types.Named:
			if alias, found := g.publicNames[t]; found {
				return alias
			}
			if o := t.Obj(); o.Pkg() != nil && (!o.Exported() || strings.Contains(o.Pkg().Path(), "/internal/")) {
				ok = false
			}
			return types.TypeString(t, g.qualify)
		case *types.Pointer:
			return "*" + spell(t.Elem())
		case *types.Slice:
			return "[]" + spell(t.Elem())
		case *types.Map:
			return "map[" + spell(t.Key()) + "]" + spell(t.Elem())
		case *types.Signature:
			return "func" + tuple(t.Params(), t.Variadic()) + tuple(t.Results(), false)
		case *types.Interface:
			methods := ""
			for m := range t.Methods() {
				ok = ok && m.Exported()
				methods += m.Name() + strings.TrimPrefix(spell(m.Type()), "func") + ";"
			}
			return "interface{" + methods + "}"
		default:
			return types.TypeString(t, g.qualify)
		}
	}
	name = spell(t)
	return name, ok
}
