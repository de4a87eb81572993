package api

import "strings"

// ConsumerCall is a request to create a consumer, with what its subject implies. [jetstream-consumers.md 1]
type ConsumerCall struct {
	ConsumerRequest
	Name      string // "" for one that the server names
	Ephemeral bool   // the server's name for it is not shown in the configuration
}

// ParseConsumerCall parses any form of the create request from the tokens of its subject after $JS.API and
// its body. strict refuses unknown fields.
func ParseConsumerCall(tokens []string, body []byte, strict bool) (*ConsumerCall, *Error) {
	q := new(ConsumerCall)
	if err := Decode(body, &q.ConsumerRequest, strict); err != nil {
		return nil, err
	}
	legacy := tokens[1] == "DURABLE"
	args := tokens[2:]
	if legacy {
		args = tokens[3:]
	}
	c := &q.Config
	if args[0] != q.Stream {
		return nil, ErrStreamMismatch
	}
	if len(args) > 1 {
		q.Name = args[1]
	} else {
		q.Name = c.Name
	}
	if HasPathSeparator(q.Name) || HasPathSeparator(c.Name) || HasPathSeparator(c.Durable) {
		return nil, ErrConsumerNameContainsPathSeparators
	}
	switch {
	case legacy && c.Durable == "":
		return nil, ErrConsumerDurableNameNotSet
	case len(args) > 1 && c.Durable != "" && c.Durable != q.Name:
		return nil, ErrConsumerDurableNameNotMatchSubject
	case len(args) == 1 && c.Durable != "":
		return nil, ErrConsumerEphemeralWithDurableName
	}
	if len(args) > 2 {
		f := strings.Join(args[2:], ".")
		if len(c.FilterSubjects) > 0 {
			return nil, ErrConsumerMultipleFiltersNotAllowed
		}
		if c.FilterSubject != f {
			return nil, ErrConsumerCreateFilterSubjectMismatch
		}
	}
	if q.Ephemeral = q.Name == ""; !q.Ephemeral {
		c.Name = q.Name
	}
	return q, nil
}
