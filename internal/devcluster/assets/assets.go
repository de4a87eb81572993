// Package assets reads the file of midge dev --streams, which lists streams, consumers, buckets and object stores, and
// converts its entries to JetStream API requests.
package assets

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxFileBytes limits the size of the file.
const maxFileBytes = 16 << 20

// Request is a JetStream API request that creates a stream or a consumer.
type Request struct {
	Account string // empty for the default account
	Subject string
	Body    []byte
	File    string // the file that the request comes from, if any

	fileText      string
	accountInFile string // Account may be replaced by the default
}

// IsStream reports whether the request creates a stream, and not a consumer.
func (r Request) IsStream() bool { return strings.HasPrefix(r.Subject, createStreamPrefix) }

// WrapError adds the request and its place to the error with which it has failed, as in
// "streams.json: line 3: create stream ORDERS: ...". [B-9]
func (r Request) WrapError(err error) error {
	what := strings.NewReplacer(createStreamPrefix, "create stream ", createConsumerPrefix, "create consumer ").Replace(r.Subject)
	if r.File == "" {
		return fmt.Errorf("%s: %w", what, err)
	}
	return fmt.Errorf("%s: line %d: %s: %w", r.File, r.findRefusedLine(err), what, err)
}

// BodyWithOneReplica returns the body for a single server. An invalid number of replicas stays, for the server to
// refuse.
func (r Request) BodyWithOneReplica() []byte { return lowerReplicas(r.Body) }

// lowerReplicas sets num_replicas to 1 in a JSON object, and in its member "config".
func lowerReplicas(text json.RawMessage) json.RawMessage {
	var o object
	if json.Unmarshal(text, &o) != nil {
		return text
	}
	var replicas int
	if json.Unmarshal(o["num_replicas"], &replicas) == nil && replicas > 1 && replicas <= api.MaxReplicas {
		o["num_replicas"] = json.RawMessage("1")
	}
	if config := o["config"]; config != nil {
		o["config"] = lowerReplicas(config)
	}
	lowered, _ := json.Marshal(o) // the values are valid JSON
	return lowered
}

const (
	createStreamPrefix   = api.Prefix + "STREAM.CREATE."
	createConsumerPrefix = api.Prefix + "CONSUMER.CREATE."
)

// object is a JSON object whose values have not been decoded.
type object map[string]json.RawMessage

// The names of the lists that an object at the top level may have.
const (
	streamList      = "streams"
	consumerList    = "consumers"
	bucketList      = "buckets"
	objectStoreList = "object_stores"
)

var listNames = []string{streamList, bucketList, objectStoreList, consumerList}

// ReadFile returns the requests that a file describes, streams before consumers. The file has one or more JSON values.
// Each is a single entry, an array of entries, or an object with the lists in listNames.
func ReadFile(name string) ([]Request, error) {
	text, err := textfile.Read(name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	requests, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for i := range requests {
		r := &requests[i]
		r.File = name
		r.fileText = text
		r.accountInFile = r.Account
	}
	return requests, nil
}

// parser collects the requests of one file.
type parser struct{ streams, consumers []Request }

// scope holds what an entry inherits from the object that contains it.
type scope struct{ list, account, stream string }

// parse is like convert, but its errors name a line.
func parse(text string) ([]Request, error) {
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("the file is empty")
	}
	requests, err := convert(text)
	syntax, _ := errors.AsType[*json.SyntaxError](err)
	switch {
	case err == nil:
		return requests, nil
	case syntax != nil:
		return nil, fmt.Errorf("line %d: not valid JSON: %w", lineAt(text, int(syntax.Offset)-1), err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, fmt.Errorf("line %d: the file is cut off", lineAt(text, len(text)))
	}
	line := findLine(text, identifyingKeys, func(part string) bool {
		_, partErr := convert(part)
		return partErr != nil && partErr.Error() == err.Error()
	})
	return nil, fmt.Errorf("line %d: %w", line, err)
}

// convert returns the requests that the text of a file describes.
func convert(text string) ([]Request, error) {
	var p parser
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		var value json.RawMessage
		err := d.Decode(&value)
		switch {
		case errors.Is(err, io.EOF):
			return append(p.streams, p.consumers...), nil
		case err != nil:
			return nil, err
		case value[0] == '[':
			err = p.addList(value, scope{})
		default:
			err = p.addEntry(value, scope{})
		}
		if err != nil {
			return nil, err
		}
	}
}

func (p *parser) addList(list json.RawMessage, in scope) error {
	var entries []json.RawMessage
	if list != nil && json.Unmarshal(list, &entries) != nil {
		return fmt.Errorf("%q must be an array", in.list)
	}
	for _, entry := range entries {
		if err := p.addEntry(entry, in); err != nil {
			return err
		}
	}
	return nil
}

// addEntry converts one entry. Outside a named list, the entry's keys decide what it is.
func (p *parser) addEntry(entry json.RawMessage, in scope) error {
	var o object
	if json.Unmarshal(entry, &o) != nil {
		return errors.New("an entry must be a JSON object")
	}
	if key := findRepeatedList(entry); key != "" {
		return fmt.Errorf("%q appears twice in one object; join the two lists", key)
	}
	if err := o.popString("account", &in.account); err != nil {
		return err
	}
	switch {
	case in.list == consumerList || o["stream_name"] != nil:
		return p.addConsumer(o, in)
	case o["bucket"] != nil:
		return p.addBucket(o, in)
	case o["name"] != nil && o["subjects"] == nil && (in.list == bucketList || in.list == objectStoreList):
		o["bucket"] = o["name"]
		delete(o, "name")
		return p.addBucket(o, in)
	case o["name"] != nil || o["config"] != nil || in.list != "":
		return p.addStream(o, in)
	}
	for _, key := range slices.Sorted(maps.Keys(o)) {
		if !slices.Contains(listNames, key) {
			return fmt.Errorf("unknown key %q: expected the name of a stream, or the lists %s", key, strings.Join(listNames, ", "))
		}
	}
	for _, in.list = range listNames {
		if err := p.addList(o[in.list], in); err != nil {
			return err
		}
	}
	return nil
}

// findRepeatedList returns the name of a list that a valid object has more than once, or "". Decoding would keep only
// the last.
func findRepeatedList(entry json.RawMessage) string {
	seen := map[string]bool{}
	for _, c := range listChildren(child{text: string(entry)}, false) {
		if seen[c.key] && slices.Contains(listNames, c.key) {
			return c.key
		}
		seen[c.key] = true
	}
	return ""
}

func (p *parser) addStream(o object, in scope) error {
	consumers := o[consumerList]
	delete(o, consumerList)
	var c api.StreamConfig
	body, err := o.decodeConfig(&c)
	if err != nil {
		return fmt.Errorf("stream: %w", err)
	}
	if !api.ValidName(c.Name) {
		return fmt.Errorf(`a stream needs a valid "name", not %q`, c.Name)
	}
	p.streams = append(p.streams, Request{Account: in.account, Subject: createStreamPrefix + c.Name, Body: body})
	return p.addList(consumers, scope{consumerList, in.account, c.Name})
}

func (p *parser) addConsumer(o object, in scope) error {
	if err := errors.Join(o.popString("stream", &in.stream), o.popString("stream_name", &in.stream)); err != nil {
		return err
	}
	var c api.ConsumerConfig
	config, err := o.decodeConfig(&c)
	if err != nil {
		return fmt.Errorf("consumer: %w", err)
	}
	name := cmp.Or(c.Durable, c.Name)
	if !api.ValidName(in.stream) || !api.ValidName(name) {
		return fmt.Errorf(`a consumer needs a valid "stream_name" and "durable_name", not %q and %q`, in.stream, name)
	}
	body, err := json.Marshal(map[string]any{"stream_name": in.stream, "config": config})
	p.consumers = append(p.consumers, Request{Account: in.account, Subject: createConsumerPrefix + in.stream + "." + name, Body: body})
	return err
}

// popString moves the value of key, if there is one, from o to *to.
func (o object) popString(key string, to *string) error {
	if o[key] != nil && json.Unmarshal(o[key], to) != nil {
		return fmt.Errorf("%q must be a string", key)
	}
	delete(o, key)
	return nil
}

// decodeConfig decodes an entry's configuration into v, and also returns it as JSON. The configuration is the value of
// the key "config", as in the API's info responses, or else the whole entry.
func (o object) decodeConfig(v any) (config json.RawMessage, err error) {
	config = o["config"]
	if config == nil {
		config, err = json.Marshal(o)
		if err != nil {
			return nil, err
		}
	}
	if err := api.Decode(config, v, true); err != nil {
		return nil, errors.New(err.Description)
	}
	return config, nil
}
