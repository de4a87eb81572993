package api

import "strings"

// No control line limits a subject in JSON, yet it ends up in control lines between servers. These
// checks apply to requests only: what is stored already opens as it is.

// maxListLen bounds the subjects, sources, transforms or filters of one list, each of which is
// compared with all others.
const maxListLen = 10_000

// subjectCheck keeps the first problem among the subjects of a configuration.
type subjectCheck struct {
	maxBytes int
	err      *Error
}

// length checks the length of a subject.
func (k *subjectCheck) length(what string, subjects ...string) {
	k.count(what, len(subjects))
	for _, s := range subjects {
		if k.err == nil && len(s) > k.maxBytes {
			k.err = errInvalid("%s is too long, maximum allowed is %d", what, k.maxBytes)
		}
	}
}

// name checks a name that becomes a part of a control line, and that no other rule applies to.
func (k *subjectCheck) name(what, name string, maxBytes int) {
	switch {
	case k.err != nil:
	case len(name) > maxBytes:
		k.err = errInvalid("%s is too long, maximum allowed is %d", what, maxBytes)
	case strings.ContainsAny(name, " \t\r\n"):
		k.err = errInvalid("%s can not contain whitespace", what)
	}
}

// count checks the length of a list.
func (k *subjectCheck) count(what string, n int) {
	if k.err == nil && n > maxListLen {
		k.err = errInvalid("more than %d entries for %s", maxListLen, what)
	}
}

func (k *subjectCheck) source(what string, s *StreamSource) {
	k.length(what+" filter subject", s.FilterSubject)
	k.count(what+" subject transform", len(s.SubjectTransforms))
	for _, t := range s.SubjectTransforms {
		k.length(what+" subject transform", t.Source, t.Destination)
	}
	if x := s.External; x != nil {
		k.name(what+" stream name", s.Name, maxName)
		k.length(what+" external prefix", x.APIPrefix, x.DeliverPrefix)
	}
	if c := s.Consumer; c != nil {
		k.length(what+" consumer deliver subject", c.DeliverSubject)
		if ValidName(c.Name) { // else it has an error of its own
			k.name(what+" consumer name", c.Name, maxName)
		}
	}
}

// checkStreamSubjectSizes checks all subjects of a stream against the server's limit.
func checkStreamSubjectSizes(c *StreamConfig, env *StreamEnv) *Error {
	for _, s := range c.Sources {
		if s == nil {
			return ErrSourceInvalidStreamName
		}
	}
	if env.MaxSubject == 0 {
		return nil
	}
	k := subjectCheck{maxBytes: env.MaxSubject}
	k.length("subject", c.Subjects...)
	if t := c.SubjectTransform; t != nil {
		k.length("subject transform", t.Source, t.Destination)
	}
	if r := c.RePublish; r != nil {
		k.length("republish subject", r.Source, r.Destination)
	}
	if c.Mirror != nil {
		k.source("mirror", c.Mirror)
	}
	k.count("source", len(c.Sources))
	for _, s := range c.Sources {
		k.source("source", s)
	}
	return k.err
}

// checkConsumerSubjectSizes checks all subjects of a consumer against the server's limit.
func checkConsumerSubjectSizes(c *ConsumerConfig, env *ConsumerEnv) *Error {
	if env.MaxSubject == 0 {
		return nil
	}
	k := subjectCheck{maxBytes: env.MaxSubject}
	k.length("consumer filter subject", c.Filters()...)
	k.length("consumer deliver subject", c.DeliverSubject)
	k.name("consumer deliver group", c.DeliverGroup, env.MaxSubject)
	return k.err
}
