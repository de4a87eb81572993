package watchserver

// A message can reach a watched subject under another name: through a mapping, $MQTT.pub or an import. A watch selects
// messages where they enter the server, so it has an alias for each subject that leads to its own. [D-20]

import (
	"regexp"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// maxAliasImports is the length of the chains of service imports that a watch follows back.
	maxAliasImports = 2
	// maxAliases limits the subjects by which one watch selects the messages of one account.
	maxAliases = 256
)

// watchedSubject is a pattern on which an account's messages lead to a watched subject.
type watchedSubject struct {
	pattern string
	accepts func(subj []byte) bool // narrows down the pattern; nil if it is exact
	// derivation has the transforms and the pattern that accepts applies, because functions cannot be compared.
	derivation string
}

func (s watchedSubject) matches(subj []byte) bool {
	return subject.Matches(subj, s.pattern) && (s.accepts == nil || s.accepts(subj))
}

// exporterSubjects caches the results of listSubjects for exporters during one update, because thousands of accounts
// may import from the same one.
type exporterSubjects map[exporterKey][]watchedSubject

type exporterKey struct {
	watch    *Watch
	exporter *core.Account
	imports  int
}

func (known exporterSubjects) list(w *Watch, exporter *core.Account, imports int) []watchedSubject {
	key := exporterKey{w, exporter, imports}
	list, ok := known[key]
	if !ok {
		list = w.listSubjects(exporter, imports, known)
		known[key] = list
	}
	return list
}

// appendWithAliases appends the watch to list if it is one of acc, and its aliases in acc.
func (w *Watch) appendWithAliases(list []*Watch, acc *core.Account, known exporterSubjects) []*Watch {
	isOwn := acc.Name() == w.config.Account
	if isOwn {
		list = append(list, w)
	}
	subjects := w.listSubjects(acc, maxAliasImports, known)
	for _, s := range subjects[:min(len(subjects), maxAliases)] {
		if !isOwn || !subject.IsSubset(s.pattern, w.config.Subject) {
			config := w.config
			config.Subject = s.pattern
			alias := newWatch(w.engine, config)
			alias.original = w
			alias.accepts = s.accepts
			alias.derivation = s.derivation
			list = append(list, alias)
		}
	}
	return list
}

// originalOrSelf returns the watch that w is an alias of, or w itself.
func (w *Watch) originalOrSelf() *Watch {
	if w.original != nil {
		return w.original
	}
	return w
}

// listSubjects returns the subjects of acc that lead to the watched subject, through at most the given number of
// service imports. Requests to the server's own services are watched in the account of their client.
func (w *Watch) listSubjects(acc *core.Account, imports int, known exporterSubjects) []watchedSubject {
	list := slices.Clone(w.streamSources[acc])
	if acc.Name() == w.config.Account {
		list = []watchedSubject{{pattern: w.config.Subject}}
	}
	for _, s := range list {
		if !subject.HasPrefix([]byte(s.pattern), protocol.MQTTPrefix) {
			list = append(list, watchedSubject{pattern: protocol.MQTTPublishPrefix + s.pattern})
		}
	}
	for _, im := range acc.ServiceImports() {
		if imports > 0 && !im.From.IsSystem() {
			list = appendSources(list, im.Local, im.Subject, im.Transform(), known.list(w, im.From, imports-1))
		}
	}
	mapped := slices.Clone(list)
	for _, m := range acc.Mappings().List() {
		for i := 0; i < len(m.Dests) && len(mapped) > 0; i++ {
			if t, err := subject.NewTransform(m.Source, m.Dests[i].Subject); err == nil {
				list = appendSources(list, m.Source, variableTokens.ReplaceAllLiteralString(m.Dests[i].Subject, ">"), t, mapped)
			}
		}
	}
	return list
}

// findStreamSources returns the value for w.streamSources.
func (w *Watch) findStreamSources() map[*core.Account][]watchedSubject {
	sources := make(map[*core.Account][]watchedSubject)
	if watched := w.engine.broker.LookupAccount(w.config.Account); watched != nil {
		for _, im := range watched.StreamImports() {
			if remote, ok := im.RemoteSubject(w.config.Subject); ok {
				sources[im.From] = append(sources[im.From], watchedSubject{pattern: remote})
			}
		}
	}
	return sources
}

// variableTokens matches the destination of a mapping from its first token that depends on the message.
var variableTokens = regexp.MustCompile(`[^.]*(\{\{|\$\d).*`)

// appendSources appends the subjects in source that t turns into one of targets. The pattern dest covers the results of
// t. If t is nil, it changes no subject.
func appendSources(list []watchedSubject, source, dest string, t *subject.Transform, targets []watchedSubject) []watchedSubject {
	for _, target := range targets {
		common, ok := subject.Intersect(dest, target.pattern)
		if !ok || len(list) >= maxAliases {
			continue
		}
		if t == nil {
			list = append(list, watchedSubject{common, target.accepts, target.derivation})
		} else {
			list = append(list, watchedSubject{source, func(subj []byte) bool {
				var buf [128]byte
				return target.matches(t.Append(buf[:0], subj))
			}, t.Destination() + " " + target.pattern + " " + target.derivation})
		}
	}
	return list
}
