package assets

// This file finds the line of a bad value. Neither a decoder's errors nor a server's have a position, so it searches
// for the shortest beginning of the file that has the same fault. The value that this beginning ends with is the bad
// one.

import (
	"encoding/json"
	"errors"
	"slices"
	"sort"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
)

// maxSearchDepth limits how deeply the search descends into a value. Valid entries are not nested that deeply.
const maxSearchDepth = 10

// identifyingKeys decide what an entry is. The search takes them first, wherever the file has them.
var identifyingKeys = []string{"account", "stream", "stream_name", "name", "durable_name", "bucket"}

// child is an element of an array, or a member of an object.
type child struct {
	key    string
	label  string // the key in JSON and a colon; empty in an array
	text   string
	offset int // of text in the file
}

// listChildren returns the children of a valid array or object. A file's top-level values count as the children of an
// unwritten array, and are listed if isFile is set.
func listChildren(parent child, isFile bool) (list []child) {
	d := json.NewDecoder(strings.NewReader(parent.text))
	if !isFile {
		_, _ = d.Token() // the bracket or brace
	}
	for d.More() {
		var c child
		if !isFile && parent.text[0] == '{' {
			key, _ := d.Token() // cannot fail in valid JSON
			label, _ := json.Marshal(key)
			c.key, _ = key.(string)
			c.label = string(label) + ":"
		}
		var value json.RawMessage
		if d.Decode(&value) != nil {
			break
		}
		c.text, c.offset = string(value), parent.offset+int(d.InputOffset())-len(value)
		list = append(list, c)
	}
	return list
}

// findLine returns the line of the value that makes hasFault true. hasFault is called with shortened copies of the
// file's text, in which the members named by firstKeys come first.
func findLine(text string, firstKeys []string, hasFault func(text string) bool) int {
	rank := func(c child) int {
		if i := slices.Index(firstKeys, c.key); i >= 0 {
			return i
		}
		return len(firstKeys)
	}
	found := child{text: text}
	before := ""
	after := ""
	separator := "\n"
	for depth := range maxSearchDepth {
		children := listChildren(found, depth == 0)
		slices.SortStableFunc(children, func(a, b child) int { return rank(a) - rank(b) })
		join := func(n int) string {
			parts := make([]string, n)
			for i, c := range children[:n] {
				parts[i] = c.label + c.text
			}
			return before + strings.Join(parts, separator)
		}
		n := sort.Search(len(children)+1, func(n int) bool { return hasFault(join(n) + after) })
		if n == 0 || n > len(children) {
			break
		}
		found = children[n-1]
		if first := found.text[0]; first != '{' && first != '[' {
			break
		}
		before, after = strings.TrimSuffix(join(n), found.text[1:]), found.text[len(found.text)-1:]+after
		separator = ","
	}
	return lineAt(text, found.offset)
}

func lineAt(text string, offset int) int {
	return 1 + strings.Count(text[:min(max(offset, 0), len(text))], "\n")
}

// findRefusedLine returns the line of the value for which a server has refused r. If no single value is to blame, it
// returns the line of the entry's name.
func (r Request) findRefusedLine(err error) int {
	keys, isBad := identifyingKeys, func(Request) bool { return true }
	refusal, _ := errors.AsType[*api.Error](err)
	switch own := r.checkAlone(); {
	case refusal == nil, refusal.ErrCode == api.ErrNotEnabledForAccount.ErrCode:
		keys = append(slices.Clone(keys[1:]), keys[0]) // the account completes the entry
	case refusal.ErrCode == api.ErrStreamNotFound.ErrCode:
		keys = []string{"account", "name", "durable_name", "config"} // the stream completes the entry
	case refusal.ErrCode == api.ErrStreamSubjectOverlap.ErrCode:
		isBad = func(other Request) bool { return strings.Contains(string(other.Body), `"subjects"`) }
	case own != nil && own.ErrCode == refusal.ErrCode:
		isBad = func(other Request) bool {
			e := other.checkAlone()
			return e != nil && *e == *own
		}
	}
	return findLine(r.fileText, keys, func(text string) bool {
		requests, _ := convert(text) // a part that cannot be converted does not have the request
		return slices.ContainsFunc(requests, func(other Request) bool {
			return other.Subject == r.Subject && other.Account == r.accountInFile && isBad(other)
		})
	})
}

// checkAlone makes those checks of a server that depend neither on its limits nor on other streams.
func (r Request) checkAlone() *api.Error {
	if r.IsStream() {
		var c api.StreamConfig
		if err := api.Decode(r.Body, &c, false); err != nil {
			return err
		}
		return c.Prepare(&api.StreamEnv{Origin: func(string) *api.StreamConfig { return nil }}, false)
	}
	var body struct{ Config api.ConsumerConfig }
	if err := api.Decode(r.Body, &body, false); err != nil {
		return err
	}
	return body.Config.Prepare(&api.ConsumerEnv{Stream: &api.StreamConfig{Replicas: api.MaxReplicas}}, false)
}
