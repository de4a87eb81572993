package bottleneck

// The analysis of which locks are held at each line of a package.

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"slices"
)

// acquisition is a call of Lock or TryLock.
type acquisition struct {
	lock string // such as "stream.Stream.mu", for all instances
	at   position
}

// effect is what a function has done to locks since it was called. It is immutable. A nil effect belongs to code that
// is not reached.
type effect struct {
	held     []acquisition // on some path, in the order in which they were taken
	released []string      // on every path; the caller may have held them
}

// then returns the effect of e followed by next. If next is nil, it is ignored.
func (e *effect) then(next *effect) *effect {
	if e == nil || next == nil {
		return e
	}
	sum := &effect{held: slices.Clone(e.held), released: slices.Clone(e.released)}
	for _, lock := range next.released {
		sum.held = slices.DeleteFunc(sum.held, func(a acquisition) bool { return a.lock == lock })
		sum.released = appendNew(sum.released, lock)
	}
	sum.held = appendNew(sum.held, next.held...)
	return sum
}

// merge returns the effect at a point where two paths meet.
func merge(a, b *effect) *effect {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return &effect{
		held:     appendNew(slices.Clone(a.held), b.held...),
		released: slices.DeleteFunc(slices.Clone(a.released), func(lock string) bool { return !slices.Contains(b.released, lock) }),
	}
}

func appendNew[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// lineKey tells a function literal from the statement around it, with which it may share a line.
type lineKey struct {
	position
	isInLiteral bool
}

// analysis holds what is known about the locks of a package.
type analysis struct {
	lines         map[lineKey]*effect // of the function, up to that line
	lockLines     map[position]bool
	unlockLines   map[position]bool
	functionNames map[position]string

	pkg        string
	fileSet    *token.FileSet
	info       *types.Info
	fieldNames map[token.Pos]string         // "Type.field", by where the field is declared
	bodies     map[token.Pos]*ast.BlockStmt // by where the function is declared
	results    map[*ast.BlockStmt]*effect   // of whole functions
}

func analyzeFiles(pkg string, fileSet *token.FileSet, files []*ast.File, info *types.Info) *analysis {
	a := &analysis{
		lines: map[lineKey]*effect{}, lockLines: map[position]bool{}, unlockLines: map[position]bool{},
		functionNames: map[position]string{}, pkg: pkg, fileSet: fileSet, info: info,
		fieldNames: map[token.Pos]string{}, bodies: map[token.Pos]*ast.BlockStmt{}, results: map[*ast.BlockStmt]*effect{},
	}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			a.index(node)
		}
	}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				a.walkFunction(node.Body, false)
			case *ast.FuncLit:
				a.walkFunction(node.Body, true)
			}
		}
	}
	return a
}

func (a *analysis) locate(pos token.Pos) position {
	p := a.fileSet.Position(pos)
	return position{a.pkg, filepath.Base(p.Filename), p.Line}
}

// index notes what the walk through the functions looks up.
func (a *analysis) index(node ast.Node) {
	switch node := node.(type) {
	case *ast.FuncDecl:
		a.bodies[node.Name.Pos()] = node.Body
		for at, last := a.locate(node.Pos()), a.locate(node.End()).line; at.line <= last; at.line++ {
			a.functionNames[at] = node.Name.Name
		}
	case *ast.CallExpr:
		if name := nameLockMethod(node); name == "Lock" || name == "TryLock" {
			a.lockLines[a.locate(node.Lparen)] = true
		}
	case *ast.TypeSpec:
		for inner := range ast.Preorder(node.Type) {
			if field, ok := inner.(*ast.Field); ok {
				for _, name := range field.Names {
					a.fieldNames[name.Pos()] = node.Name.Name + "." + name.Name
				}
			}
		}
	}
}

// nameLock returns the same name for each expression of the package that stands for an instance of one lock.
func (a *analysis) nameLock(x ast.Expr) string {
	name := types.ExprString(x)
	switch x := x.(type) {
	case *ast.SelectorExpr:
		if field := a.info.Uses[x.Sel]; field != nil && a.fieldNames[field.Pos()] != "" {
			name = a.fieldNames[field.Pos()]
		}
	case *ast.IndexExpr:
		return a.nameLock(x.X)
	case *ast.Ident: // its type may embed the lock
		if variable := a.info.Uses[x]; variable != nil {
			t := variable.Type()
			if pointer, ok := t.(*types.Pointer); ok {
				t = pointer.Elem()
			}
			if named, ok := t.(*types.Named); ok {
				name = named.Obj().Name()
			}
		}
	}
	return path.Base(a.pkg) + "." + name
}

// walkFunction notes the effect at each line of a function, and returns the effect of a call.
func (a *analysis) walkFunction(body *ast.BlockStmt, isLiteral bool) *effect {
	result, isKnown := a.results[body]
	if isKnown || body == nil {
		return result
	}
	a.results[body] = nil // a recursive call has no effect
	w := &walker{analysis: a, isInLiteral: isLiteral}
	end := w.walkList(body.List, &effect{})
	w.note(body.Rbrace, body.Rbrace, end)
	result = merge(end, w.returned)
	for _, call := range slices.Backward(w.deferred) {
		result = result.then(a.findCallEffect(call))
	}
	a.results[body] = result
	return result
}

// findCallEffect returns what a call does to locks, or nil if that is not known.
func (a *analysis) findCallEffect(call *ast.CallExpr) *effect {
	var name *ast.Ident
	switch function := call.Fun.(type) {
	case *ast.FuncLit:
		return a.walkFunction(function.Body, true)
	case *ast.Ident:
		name = function
	case *ast.SelectorExpr:
		name = function.Sel
		switch nameLockMethod(call) {
		case "Lock", "TryLock":
			return &effect{held: []acquisition{{a.nameLock(function.X), a.locate(call.Lparen)}}}
		case "Unlock":
			return &effect{released: []string{a.nameLock(function.X)}}
		}
	}
	if callee := a.info.Uses[name]; callee != nil {
		return a.walkFunction(a.bodies[callee.Pos()], false)
	}
	return nil
}

// nameLockMethod returns the name of the method that x calls, if it has no arguments, like those of a lock.
func nameLockMethod(x ast.Node) string {
	if call, ok := x.(*ast.CallExpr); ok && len(call.Args) == 0 {
		if method, ok := call.Fun.(*ast.SelectorExpr); ok {
			return method.Sel.Name
		}
	}
	return ""
}

// walker follows the paths through one function. Its methods take the effect before a node, and return the effect after
// it.
type walker struct {
	*analysis
	isInLiteral bool
	returned    *effect
	deferred    []*ast.CallExpr
	targets     []*jumpTarget // the loops and switches around the current statement
}

// jumpTarget collects the paths that leave a statement by break or continue.
type jumpTarget struct {
	label             string
	isLoop            bool
	broken, continued *effect
}

func (w *walker) note(from, to token.Pos, e *effect) {
	for at, last := w.locate(from), w.locate(to).line; at.line <= last; at.line++ {
		key := lineKey{at, w.isInLiteral}
		w.lines[key] = merge(w.lines[key], e)
	}
}

func (w *walker) walkList(list []ast.Stmt, e *effect) *effect {
	for _, s := range list {
		e = w.walkStatement(s, "", e)
	}
	return e
}

func (w *walker) walkStatement(s ast.Stmt, label string, e *effect) *effect {
	switch s := s.(type) {
	case nil:
		return e
	case *ast.BlockStmt:
		return w.walkList(s.List, e)
	case *ast.LabeledStmt:
		return w.walkStatement(s.Stmt, s.Label.Name, e)
	case *ast.IfStmt:
		ifTrue, ifFalse := w.walkCondition(s.Cond, w.walkStatement(s.Init, "", e))
		return merge(w.walkList(s.Body.List, ifTrue), w.walkStatement(s.Else, "", ifFalse))
	case *ast.ForStmt:
		return w.walkLoop(s.Cond, s.Body, s.Post, label, w.walkStatement(s.Init, "", e))
	case *ast.RangeStmt:
		return w.walkLoop(s.X, s.Body, nil, label, e)
	case *ast.SwitchStmt:
		return w.walkClauses(s.Body, label, w.walkCalls(s.Tag, w.walkStatement(s.Init, "", e)))
	case *ast.TypeSwitchStmt:
		return w.walkClauses(s.Body, label, w.walkCalls(s.Assign, w.walkStatement(s.Init, "", e)))
	case *ast.SelectStmt:
		w.note(s.Pos(), s.Pos(), e)
		return w.walkClauses(s.Body, label, e)
	case *ast.BranchStmt:
		return w.jump(s, e)
	case *ast.ReturnStmt:
		w.returned = merge(w.returned, w.walkCalls(s, e))
		return nil
	case *ast.DeferStmt:
		w.deferred = appendNew(w.deferred, s.Call)
		w.note(s.Pos(), s.Pos(), e)
		return e
	case *ast.GoStmt:
		w.note(s.Pos(), s.Pos(), e)
		return e
	}
	return w.walkCalls(s, e)
}

// walkCalls walks an expression or a simple statement. Its lines get the effect before it, because a callee's own frame
// tells how far that has come.
func (w *walker) walkCalls(node ast.Node, before *effect) *effect {
	if node == nil {
		return before
	}
	noted := before
	after := before
	end := node.End()
	ast.Inspect(node, func(inner ast.Node) bool {
		switch inner := inner.(type) {
		case *ast.FuncLit:
			if w.isInLiteral { // the lines of the inner literal have the same keys
				end = min(end, inner.Pos())
			}
			return false
		case *ast.CallExpr:
			after = after.then(w.findCallEffect(inner))
			if nameLockMethod(inner) == "Unlock" {
				noted, w.unlockLines[w.locate(inner.Lparen)] = after, true
			}
		}
		return true
	})
	w.note(node.Pos(), end, noted)
	return after
}

// walkCondition follows both outcomes of a condition, because TryLock takes its lock in only one.
func (w *walker) walkCondition(x ast.Expr, e *effect) (ifTrue, ifFalse *effect) {
	switch x := ast.Unparen(x).(type) {
	case nil:
		return e, nil
	case *ast.UnaryExpr:
		if x.Op == token.NOT {
			ifFalse, ifTrue = w.walkCondition(x.X, e)
			return ifTrue, ifFalse
		}
	case *ast.BinaryExpr:
		if x.Op == token.LAND {
			leftTrue, leftFalse := w.walkCondition(x.X, e)
			ifTrue, ifFalse = w.walkCondition(x.Y, leftTrue)
			return ifTrue, merge(leftFalse, ifFalse)
		}
		if x.Op == token.LOR {
			leftTrue, leftFalse := w.walkCondition(x.X, e)
			ifTrue, ifFalse = w.walkCondition(x.Y, leftFalse)
			return merge(leftTrue, ifTrue), ifFalse
		}
	}
	after := w.walkCalls(x, e)
	if nameLockMethod(ast.Unparen(x)) == "TryLock" {
		return after, e
	}
	return after, after
}

// walkLoop walks a loop twice, so that its beginning sees what its end leaves.
func (w *walker) walkLoop(condition ast.Expr, body *ast.BlockStmt, post ast.Stmt, label string, e *effect) *effect {
	target := &jumpTarget{label: label, isLoop: true}
	w.targets = append(w.targets, target)
	for range 2 {
		ifTrue, ifFalse := w.walkCondition(condition, e)
		end := w.walkList(body.List, ifTrue)
		target.broken = merge(target.broken, ifFalse)
		e = merge(e, w.walkStatement(post, "", merge(end, target.continued)))
	}
	w.targets = w.targets[:len(w.targets)-1]
	return target.broken
}

// walkClauses walks the body of a switch or a select.
func (w *walker) walkClauses(body *ast.BlockStmt, label string, e *effect) *effect {
	target := &jumpTarget{label: label}
	w.targets = append(w.targets, target)
	var ends *effect
	maySkipAll := true
	for _, clause := range body.List {
		switch clause := clause.(type) {
		case *ast.CaseClause:
			var chosen *effect
			if clause.List == nil {
				chosen, maySkipAll = e, false
			}
			for _, x := range clause.List {
				var ifTrue *effect
				ifTrue, e = w.walkCondition(x, e)
				chosen = merge(chosen, ifTrue)
			}
			ends = merge(ends, w.walkList(clause.Body, chosen))
		case *ast.CommClause:
			maySkipAll = false
			ends = merge(ends, w.walkList(clause.Body, w.walkStatement(clause.Comm, "", e)))
		}
	}
	w.targets = w.targets[:len(w.targets)-1]
	if maySkipAll {
		ends = merge(ends, e)
	}
	return merge(ends, target.broken)
}

// jump follows break and continue. After goto and fallthrough, the path goes on as if they were not there.
func (w *walker) jump(s *ast.BranchStmt, e *effect) *effect {
	for _, target := range slices.Backward(w.targets) {
		switch {
		case s.Label != nil && s.Label.Name != target.label:
		case s.Tok == token.BREAK:
			target.broken = merge(target.broken, e)
			return nil
		case s.Tok == token.CONTINUE && target.isLoop:
			target.continued = merge(target.continued, e)
			return nil
		}
	}
	return e
}
