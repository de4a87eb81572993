package conflang

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
)

// Tree is a map of the configuration language: fields in the order of the
// file. A key may occur several times; the last one counts.
type Tree struct {
	Fields  []*Field
	Surplus []Pos // of a whole file: brackets at its end that close nothing

	byName map[string]*Field // the last of each name
}

// Field is one entry of a map.
type Field struct {
	Key  string
	Pos  Pos // of the key
	Node *Node
	Used bool // as a variable: then it need not be an option
}

// Node is one value: string, int64, float64, bool, time.Time, *Tree or []*Node.
type Node struct {
	Value  any
	Quoted bool
	Pos    Pos
	End    Pos // just after it

	size  int // values in it, with itself
	depth int // nesting of maps and arrays; 0 for a plain value
}

// add appends fields.
func (t *Tree) add(fields ...*Field) {
	if t.byName == nil {
		t.byName = make(map[string]*Field)
	}
	for _, f := range fields {
		t.Fields = append(t.Fields, f)
		t.byName[f.Key] = f
	}
}

// Get finds the last field of a name as written, nil if there is none.
func (t *Tree) Get(key string) *Field { return t.byName[key] }

// At returns the place of an element of a list for messages, as in nats-server: for a plain value where it
// begins, for a map or list where it ends.
func (n *Node) At() Pos {
	switch n.Value.(type) {
	case *Tree, []*Node:
		return n.End
	}
	if n.Quoted {
		p := n.Pos
		p.Col++
		return p
	}
	return n.Pos
}

// measure computes a value's size and depth from those of its direct children.
func (n *Node) measure() {
	n.size, n.depth = 1, 0
	inside := func(e *Node) {
		n.size += e.size
		n.depth = max(n.depth, e.depth+1)
	}
	switch v := n.Value.(type) {
	case *Tree:
		n.depth = 1
		for _, f := range v.Fields {
			inside(f.Node)
		}
	case []*Node:
		n.depth = 1
		for _, e := range v {
			inside(e)
		}
	}
}

// Last returns the last field of each name, in order: earlier ones are overridden.
func (t *Tree) Last() []*Field {
	seen := make(map[string]int, len(t.Fields))
	var list []*Field
	for _, f := range t.Fields {
		key := strings.ToLower(f.Key)
		if i, again := seen[key]; again && list[i].Key == f.Key {
			list[i] = f
			continue
		}
		seen[key] = len(list)
		list = append(list, f)
	}
	return list
}

// Plain returns the value as encoding/json takes it.
func (n *Node) Plain() any {
	switch v := n.Value.(type) {
	case *Tree:
		m := make(map[string]any, len(v.Fields))
		for _, f := range v.Fields {
			m[f.Key] = f.Node.Plain()
		}
		return m
	case []*Node:
		list := make([]any, len(v))
		for i, e := range v {
			list[i] = e.Plain()
		}
		return list
	}
	return n.Value
}

// Digest identifies a configuration whatever its layout: the hash of its JSON
// with sorted keys. [C-7]
func (t *Tree) Digest() (string, error) {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode((&Node{Value: t}).Plain()); err != nil {
		return "", fmt.Errorf("digest: %w", err)
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(b.Bytes())), nil
}
