package conflang

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Tree is a map in the configuration language. Its fields are in file order. If a key occurs several times, the last
// occurrence wins.
type Tree struct {
	Fields        []*Field
	SurplusBraces []Pos // positions of unmatched closing braces at the end of the file; root only

	byName map[string]*Field // the last field with each key
}

// Field is one entry of a map.
type Field struct {
	Key            string
	Pos            Pos // position of the key
	Node           *Node
	UsedAsVariable bool // the field is referenced as a variable, so its key need not be a known option
}

// Node is one value: string, int64, float64, bool, time.Time, Null, *Tree or []*Node.
type Node struct {
	Value  any
	Quoted bool // the value was written in single or double quotes
	Pos    Pos
	End    Pos // position just after the value
	// EmptyVariable names the environment variable that the value comes from, if that is empty. Docker Compose passes
	// an unset variable like this.
	EmptyVariable string

	numValues int // number of values in this subtree, including the node itself
	depth     int // nesting of maps and arrays; 0 for a plain value
}

// add appends fields to t and indexes them by key.
func (t *Tree) add(fields ...*Field) {
	if t.byName == nil {
		t.byName = make(map[string]*Field)
	}
	for _, f := range fields {
		t.Fields = append(t.Fields, f)
		t.byName[f.Key] = f
	}
}

// Delete removes all fields with the given key.
func (t *Tree) Delete(key string) {
	t.Fields = slices.DeleteFunc(t.Fields, func(f *Field) bool { return f.Key == key })
	delete(t.byName, key)
}

// Get returns the last field with the given key, or nil if there is none. The key is case-sensitive.
func (t *Tree) Get(key string) *Field { return t.byName[key] }

// ErrorPos returns the position at which to report an error about n, an element of a list. As in nats-server, that is
// the beginning of a scalar value, but the end of a map or list.
func (n *Node) ErrorPos() Pos {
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

// computeSizeAndDepth sets n.numValues and n.depth, from the same fields of n's direct children.
func (n *Node) computeSizeAndDepth() {
	n.numValues, n.depth = 1, 0
	inside := func(e *Node) {
		n.numValues += e.numValues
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

// EffectiveFields returns the fields of t in order. If a key occurs several times, only its last field is returned,
// since that one overrides the earlier ones.
func (t *Tree) EffectiveFields() []*Field {
	// Both maps hold the index in list of the last field with a given key.
	seen := make(map[string]int, len(t.Fields))   // by exact key
	latest := make(map[string]int, len(t.Fields)) // by lower-case key
	var list []*Field
	for _, f := range t.Fields {
		key := strings.ToLower(f.Key)
		if i, again := seen[f.Key]; again {
			if i == latest[key] {
				list[i] = f
				continue
			}
			// A later field spells the same key in a different case. Move f to the end, so that it overrides that
			// field.
			list[i] = nil
		}
		seen[f.Key], latest[key] = len(list), len(list)
		list = append(list, f)
	}
	return slices.DeleteFunc(list, func(f *Field) bool { return f == nil })
}

// PlainValue converts the value to ordinary maps, slices and scalars, which encoding/json can encode.
func (n *Node) PlainValue() any {
	switch v := n.Value.(type) {
	case *Tree:
		m := make(map[string]any, len(v.Fields))
		for _, f := range v.Fields {
			m[f.Key] = f.Node.PlainValue()
		}
		return m
	case []*Node:
		list := make([]any, len(v))
		for i, e := range v {
			list[i] = e.PlainValue()
		}
		return list
	}
	return n.Value
}

// Digest returns a hash of the configuration that does not depend on how the file is formatted: the SHA-256 of its
// JSON encoding with sorted keys. [C-7]
func (t *Tree) Digest() (string, error) {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode((&Node{Value: t}).PlainValue()); err != nil {
		return "", fmt.Errorf("digest: %w", err)
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(b.Bytes())), nil
}
