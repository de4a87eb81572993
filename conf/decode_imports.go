package conf

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// source identifies what an import refers to: the exporting account and the subject in that account.
type source struct{ account, subject string }

// importEntry holds the state of an import that is being decoded.
type importEntry struct {
	Import
	prefix, to, trace place
}

var importFields block[importEntry]

func init() {
	type I = importEntry
	importFields = block[I]{
		"stream": func(d *decoder, i *I, f *field) {
			if i.Service != "" {
				d.fail(f.Pos, "Detected stream but already saw a service")
				return
			}
			s := d.source(f)
			i.Account, i.Stream = s.account, s.subject
		},
		"service": func(d *decoder, i *I, f *field) {
			if i.Stream != "" {
				d.fail(f.Pos, "Detected service but already saw a stream")
				return
			}
			s := d.source(f)
			i.Account, i.Service = s.account, s.subject
		},
		"prefix": func(d *decoder, i *I, f *field) {
			i.prefix = f.Pos
			text(func(i *I) *string { return &i.Prefix })(d, i, f)
		},
		"to":    func(d *decoder, i *I, f *field) { i.to = f.Pos; text(func(i *I) *string { return &i.To })(d, i, f) },
		"share": flag(func(i *I) *bool { return &i.Share }),
		"allow_trace": func(d *decoder, i *I, f *field) {
			i.trace = f.Pos
			flag(func(i *I) *bool { return &i.AllowTrace })(d, i, f)
		},
	}
}

// title returns a word with its first letter in upper case.
func title(word string) string { return strings.ToUpper(word[:1]) + strings.ToLower(word[1:]) }

// source decodes the stream or service key of an import, whose value is a map with an account and a subject.
func (d *decoder) source(f *field) (s source) {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "%s entry should be an account map, got %s", title(f.Key), typeName(f.Node.Value))
		return s
	}
	before := len(d.problems)
	decodeBlock(d, block[source]{
		"account": text(func(s *source) *string { return &s.account }),
		"subject": text(func(s *source) *string { return &s.subject }),
	}, &s, t, unknownTop)
	switch {
	case len(d.problems) > before:
	case s.account == "" || s.subject == "":
		d.fail(f.Pos, "Expect an account name and a subject")
	case !subject.Valid(s.subject):
		d.fail(f.Pos, "subject %q is not a valid subject", s.subject)
	}
	return s
}

// imports decodes an account's imports.
func (d *decoder) imports(f *field) []*Import {
	var list []*Import
	services := make(map[string]*Import)
	for _, n := range d.maps(f, "Imports should", "import entry") {
		i := &importEntry{Import: Import{Pos: Pos(n.Pos)}}
		before := len(d.problems)
		decodeBlock(d, importFields, i, n.Value.(*tree), unknownTop)
		if len(d.problems) > before || i.Stream == "" && i.Service == "" {
			continue
		}
		d.checkImport(i, n.End, services)
		list = append(list, &i.Import)
	}
	return list
}

// checkImport reports an error if the import i is invalid. The map services contains the account's earlier service
// imports and is used to detect duplicates. The position at is the end of the entry, where nats-server reports
// problems with an entry as a whole.
func (d *decoder) checkImport(i *importEntry, at place, services map[string]*Import) {
	if i.Service == "" {
		if i.Prefix != "" && i.To != "" {
			d.fail(laterPos(i.prefix, i.to), "Stream import can not have a 'prefix' and a 'to' property")
		}
		return
	}
	if i.trace.Line > 0 {
		d.fail(i.trace, "Detected allow_trace directive on a non-stream")
	}
	// A prefix has no meaning for a service import.
	i.Prefix = ""
	local := i.LocalSubject()
	key := i.Account + " " + local
	if old := services[key]; old != nil {
		d.fail(at, "Duplicate service import subject %q, previously used in import for account %q, subject %q", local, old.Account, old.Service)
	}
	services[key] = &i.Import
}

// laterPos returns whichever of a and b comes later in the file.
func laterPos(a, b place) place {
	if b.Line > a.Line || b.Line == a.Line && b.Col > a.Col {
		return b
	}
	return a
}
