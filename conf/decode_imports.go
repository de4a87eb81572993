package conf

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// importSource identifies what an import refers to: the exporting account and the subject in that account.
type importSource struct{ account, subject string }

// importEntry holds the state of an import that is being decoded.
type importEntry struct {
	Import
	prefixPos, toPos, tracePos position // positions of the keys "prefix", "to" and "allow_trace"; zero if absent
}

var importFields optionDecoders[importEntry]

func init() {
	type I = importEntry
	importFields = optionDecoders[I]{
		"stream": func(d *decoder, i *I, f *field) {
			if i.Service != "" {
				d.fail(f.Pos, "Detected stream but already saw a service")
				return
			}
			s := d.decodeImportSource(f)
			i.Account, i.Stream = s.account, s.subject
		},
		"service": func(d *decoder, i *I, f *field) {
			if i.Stream != "" {
				d.fail(f.Pos, "Detected service but already saw a stream")
				return
			}
			s := d.decodeImportSource(f)
			i.Account, i.Service = s.account, s.subject
		},
		"prefix": func(d *decoder, i *I, f *field) {
			i.prefixPos = f.Pos
			stringOption(func(i *I) *string { return &i.Prefix })(d, i, f)
		},
		"to": func(d *decoder, i *I, f *field) {
			i.toPos = f.Pos
			stringOption(func(i *I) *string { return &i.To })(d, i, f)
		},
		"share": boolOption(func(i *I) *bool { return &i.Share }),
		"allow_trace": func(d *decoder, i *I, f *field) {
			i.tracePos = f.Pos
			boolOption(func(i *I) *bool { return &i.AllowTrace })(d, i, f)
		},
	}
}

// decodeImportSource decodes the stream or service key of an import, whose value is a map with an account and a
// subject.
func (d *decoder) decodeImportSource(f *field) (s importSource) {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "%s entry should be an account map, got %s", wording.Capitalize(strings.ToLower(f.Key)), typeName(f.Node.Value))
		return s
	}
	before := len(d.problems)
	decodeBlock(d, optionDecoders[importSource]{
		"account": stringOption(func(s *importSource) *string { return &s.account }),
		"subject": stringOption(func(s *importSource) *string { return &s.subject }),
	}, &s, t, unknownField)
	if len(d.problems) > before {
		return s
	}
	switch {
	case s.account == "" || s.subject == "":
		d.fail(f.Pos, "Expect an account name and a subject")
	case !isValidOnceExpanded(s.subject):
		d.fail(f.Pos, "subject %q is not a valid subject", s.subject)
	}
	return s
}

// decodeImports decodes an account's imports.
func (d *decoder) decodeImports(f *field) []*Import {
	var list []*Import
	services := make(map[string]*Import)
	for _, n := range d.decodeListOfMaps(f, "Imports should", "import entry") {
		i := &importEntry{Import: Import{Pos: Pos(n.Pos)}}
		before := len(d.problems)
		decodeBlock(d, importFields, i, n.Value.(*tree), unknownField)
		if len(d.problems) > before || (i.Stream == "" && i.Service == "") {
			continue
		}
		d.checkImport(i, n.End, services)
		list = append(list, &i.Import)
	}
	return list
}

// checkImport reports an error if the import i is invalid. The services argument holds the account's earlier service
// imports, to detect duplicates. A duplicate is reported at entryEnd, because nats-server reports problems with a whole
// entry at its end.
func (d *decoder) checkImport(i *importEntry, entryEnd position, services map[string]*Import) {
	if i.Service == "" {
		if i.Prefix != "" && i.To != "" {
			d.fail(laterPos(i.prefixPos, i.toPos), "Stream import can not have a 'prefix' and a 'to' property")
		}
		return
	}
	if i.tracePos.Line > 0 {
		d.fail(i.tracePos, "Detected allow_trace directive on a non-stream")
	}
	// A prefix has no meaning for a service import.
	i.Prefix = ""
	local := i.LocalSubject()
	key := i.Account + " " + local
	if old := services[key]; old != nil {
		d.fail(entryEnd, "Duplicate service import subject %q, previously used in import for account %q, subject %q", local, old.Account, old.Service)
	}
	services[key] = &i.Import
}

// laterPos returns whichever of a and b comes later in the file.
func laterPos(a, b position) position {
	if b.Line > a.Line || (b.Line == a.Line && b.Col > a.Col) {
		return b
	}
	return a
}
