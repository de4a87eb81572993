package source

import (
	"cmp"
	"encoding/json"
	"hash/fnv"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// A source's cursor and its consumer on the origin are named after its key, a hash of its configuration as that was
// first written. An update may write the same source differently, for example with its transforms in another order. So
// the store also has an empty consumer state whose name leads from the normal form of the configuration to the key:
//
//	$key <key of the normal form> <key>
//
// Using the key of the normal form throughout would be simpler, but the cursors that are already stored would not be
// found, and their sources would copy everything again. [J-93]
const keyAliasPrefix = "$key "

// keyOf returns a name for a source that does not depend on the order of the sources in the stream's configuration.
func keyOf(cfg *api.StreamSource) string {
	// Neither can fail: strings always encode, and a hash takes all bytes.
	text, _ := json.Marshal([]any{cfg.Name, cfg.FilterSubject, cfg.SubjectTransforms, cfg.External})
	h := fnv.New64a()
	_, _ = h.Write(text)
	return cfg.Name + " " + strconv.FormatUint(h.Sum64(), 36)
}

// normalKeyOf returns the same key for all sources that copy the same messages to the same subjects.
func normalKeyOf(cfg *api.StreamSource) string {
	normal := api.StreamSource{Name: cfg.Name, External: &api.ExternalStream{APIPrefix: apiPrefix(cfg)}}
	normal.SubjectTransforms = NormalTransforms(cfg)
	return keyOf(&normal)
}

// NormalTransforms returns the filter or the transforms of a source as a sorted list of transforms, none of which has
// an empty source subject. They do not overlap, so their order means nothing.
func NormalTransforms(cfg *api.StreamSource) []api.SubjectTransform {
	list := slices.Clone(cfg.SubjectTransforms)
	if len(list) == 0 {
		list = []api.SubjectTransform{{Source: cfg.FilterSubject}}
	}
	for i := range list {
		t := &list[i]
		t.Source = cmp.Or(t.Source, ">")
		if t.Destination == t.Source {
			t.Destination = ""
		}
	}
	slices.SortFunc(list, func(a, b api.SubjectTransform) int { return cmp.Compare(a.Source, b.Source) })
	return list
}

// findKey sets src.key to the key that the source has had before. If the store knows none, it records the present one.
func (src *Source) findKey() error {
	src.key = keyOf(src.config)
	normalKey := normalKeyOf(src.config)
	// Two sources that differ only in how they are written must not share a cursor.
	hasTwin := src.anyNamesake(func(other *api.StreamSource) bool { return normalKeyOf(other) == normalKey })
	if src.isMirror || hasTwin { // no update can change a mirror
		return nil
	}
	prefix := keyAliasPrefix + normalKey + " "
	for _, name := range src.env.Messages.Consumers() {
		if key, ok := strings.CutPrefix(name, prefix); ok {
			src.key = key
			return nil
		}
	}
	alias, err := src.env.Messages.Consumer(prefix + src.key)
	if err != nil {
		return err
	}
	src.stream.RequireCommit()
	src.stream.Propose(alias, consumer.StateChange{Kind: consumer.Reset, State: new(store.ConsumerState)})
	return nil
}

// CursorName returns the name of the consumer state in which a new store keeps a source's position in its origin.
func CursorName(cfg *api.StreamSource) string { return cursorPrefix + keyOf(cfg) }

// ContinuesAs reports whether a source with the configuration cfg, which may be nil, would go on with the cursor and
// the consumer of src.
func (src *Source) ContinuesAs(cfg *api.StreamSource) bool {
	return cfg != nil && normalKeyOf(cfg) == normalKeyOf(src.config) && reflect.DeepEqual(cfg.Consumer, src.config.Consumer)
}

// SharesConsumerWith reports whether two sources use the same consumer on the same origin.
func (src *Source) SharesConsumerWith(other *Source) bool {
	return src.originConsumer().key() == other.originConsumer().key()
}

// QualifiedName returns the name that the origin has in the headers of the copies.
func (src *Source) QualifiedName() string { return src.qualifiedName }

// HasLocalNamesakeFor reports whether the stream also sources subj from a stream that has the name of the origin, and
// is not external.
func (src *Source) HasLocalNamesakeFor(subj []byte) bool {
	matches := func(t api.SubjectTransform) bool { return subject.Matches(subj, t.Source) }
	return src.anyNamesake(func(other *api.StreamSource) bool {
		isLocal := other.External == nil || other.External.APIPrefix == ""
		return isLocal && slices.ContainsFunc(NormalTransforms(other), matches)
	})
}

// hasSameFilters reports whether another source reads the same subjects.
func (src *Source) hasSameFilters(other *api.StreamSource) bool {
	return slices.EqualFunc(NormalTransforms(src.config), NormalTransforms(other), func(a, b api.SubjectTransform) bool { return a.Source == b.Source })
}

// anyNamesake reports whether match is true of another source of the stream whose origin has the same name.
func (src *Source) anyNamesake(match func(other *api.StreamSource) bool) bool {
	return slices.ContainsFunc(src.stream.Config().Sources, func(other *api.StreamSource) bool {
		return other.Name == src.config.Name && !reflect.DeepEqual(other, src.config) && match(other)
	})
}
