package keeper

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// ListPaths returns the paths that the rules and the streams of an account have now. An import is a rule of the
// importer, so the exporter does not learn of it.
func ListPaths(acc *core.Account, streams []*api.StreamConfig, domain string) (paths []flows.Path) {
	subjectIn := func(a *core.Account, s string) flows.Place {
		return flows.Place{Account: a.Name(), Subject: toPattern(s)}
	}
	for _, im := range acc.ServiceImports() {
		if !im.From.IsSystem() || !strings.HasPrefix(im.Subject, "$") { // the servers add these to each account
			paths = append(paths, flows.Path{Kind: flows.PathImport, From: subjectIn(acc, im.Local), To: subjectIn(im.From, im.Subject)})
		}
	}
	for _, im := range acc.StreamImports() {
		paths = append(paths, flows.Path{Kind: flows.PathImport, From: subjectIn(im.From, im.Subject), To: subjectIn(acc, im.Local)})
	}
	if mappings := acc.Mappings(); mappings != nil {
		for _, m := range mappings.List() {
			if !isForJetStreamAPI(m) {
				for _, to := range destinationsOf(m) {
					paths = append(paths, flows.Path{Kind: flows.PathMapping, From: subjectIn(acc, m.Source), To: subjectIn(acc, to)})
				}
			}
		}
	}
	for _, c := range streams {
		if strings.HasPrefix(c.Name, "$MQTT_") {
			continue
		}
		add := func(kind string, from, to flows.Place) {
			paths = append(paths, flows.Path{Kind: kind, From: from, To: to, Domain: domain})
		}
		own := flows.Place{Account: acc.Name(), Stream: c.Name}
		for _, s := range c.Subjects {
			add(flows.PathStream, subjectIn(acc, s), own)
			for _, im := range acc.StreamImports() {
				if remote, ok := im.RemoteSubject(s); ok {
					add(flows.PathStream, subjectIn(im.From, remote), own)
				}
			}
		}
		if c.Mirror != nil {
			add(flows.PathMirror, findOrigin(acc, c.Mirror), own)
		}
		for _, source := range c.Sources {
			add(flows.PathSource, findOrigin(acc, source), own)
		}
		if c.RePublish != nil {
			add(flows.PathRepublish, own, subjectIn(acc, cmp.Or(c.RePublish.Destination, ">")))
		}
	}
	return paths
}

// isForJetStreamAPI reports whether a mapping only adds or removes the prefix of a JetStream domain.
func isForJetStreamAPI(m subject.Mapping) bool {
	addsPrefix := func(d subject.MappingDest) bool { return string(flows.TrimAPIPrefix([]byte(d.Subject))) == m.Source }
	return strings.HasPrefix(m.Source, "$JS.") || (strings.HasPrefix(m.Source, "$") && slices.ContainsFunc(m.Dests, addsPrefix))
}

// destinationsOf returns the subjects that a mapping leads to. Its source is one of them if some messages keep it.
func destinationsOf(m subject.Mapping) (subjects []string) {
	percent := 0
	for _, d := range m.Dests {
		subjects = append(subjects, d.Subject)
		if d.Cluster == "" {
			percent += d.Percent
		}
	}
	if percent < 100 && !slices.Contains(subjects, m.Source) {
		subjects = append(subjects, m.Source)
	}
	return subjects
}

// findOrigin returns the stream that a mirror or source reads. It is in another account if its API is imported.
func findOrigin(acc *core.Account, source *api.StreamSource) flows.Place {
	origin := flows.Place{Account: acc.Name(), Stream: source.Name}
	if source.External == nil {
		return origin
	}
	for _, im := range acc.ServiceImports() {
		if !im.From.IsSystem() && strings.HasPrefix(im.Local, source.External.APIPrefix+".") {
			origin.Account = im.From.Name()
		}
	}
	return origin
}

var (
	// wildcardToken matches a token of a destination that takes its text from the source.
	wildcardToken = regexp.MustCompile(`^\$[0-9]+$|\{\{`)
	// splitFunction matches the functions that yield several tokens.
	splitFunction = regexp.MustCompile(`(?i)\{\{\s*(split|slice)`)
)

// toPattern returns a subject that matches all results of a destination.
func toPattern(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, t := range tokens {
		if splitFunction.MatchString(t) {
			return strings.Join(append(tokens[:i], ">"), ".")
		}
		if wildcardToken.MatchString(t) {
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}
