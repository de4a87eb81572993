package api

import "strings"

// ConsumerCall is a parsed request to create a consumer: the request body, plus the fields that are derived from the
// request's subject. [jetstream-consumers.md 1]
type ConsumerCall struct {
	ConsumerRequest
	Name string // "" if the server is to generate the name
	// Ephemeral is set if the server generates the name. A generated name does not appear in the configuration.
	Ephemeral bool
}

// ParseConsumerCall parses a consumer create request in any of its subject forms. The tokens argument is the request's
// subject after "$JS.API.", split at the dots. If strict is set, unknown fields in the body are an error.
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
	q.Ephemeral = q.Name == ""
	if !q.Ephemeral {
		c.Name = q.Name
	}
	return q, nil
}
