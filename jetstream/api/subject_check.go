package api

import "strings"

// The checks in this file limit the length of the subjects in a JSON configuration. The max_control_line limit does not
// apply to JSON, but servers later send these subjects to each other in control lines. The checks apply only to
// requests, not to stored configurations.

// maxListLen is the maximum number of subjects, sources, transforms or filters in one list. Validation compares each
// entry with all others, which takes quadratic time.
const maxListLen = 10_000

// subjectSizeChecker checks the sizes of the subjects in a configuration, and records the first error.
type subjectSizeChecker struct {
	maxBytes int
	err      *Error
}

// checkSubjects checks the number of subjects and the length of each. The first argument is the setting's name, for the
// error text.
func (k *subjectSizeChecker) checkSubjects(what string, subjects ...string) {
	k.checkCount(what, len(subjects))
	for _, s := range subjects {
		if k.err == nil && len(s) > k.maxBytes {
			k.err = errInvalid("%s is too long, maximum allowed is %d", what, k.maxBytes)
		}
	}
}

// checkName checks the length of a name and that it has no whitespace. It is for names that are sent in control lines
// and are not validated anywhere else.
func (k *subjectSizeChecker) checkName(what, name string, maxBytes int) {
	if k.err != nil {
		return
	}
	switch {
	case len(name) > maxBytes:
		k.err = errInvalid("%s is too long, maximum allowed is %d", what, maxBytes)
	case strings.ContainsAny(name, " \t\r\n"):
		k.err = errInvalid("%s can not contain whitespace", what)
	}
}

// checkCount checks the length of a list.
func (k *subjectSizeChecker) checkCount(what string, n int) {
	if k.err == nil && n > maxListLen {
		k.err = errInvalid("more than %d entries for %s", maxListLen, what)
	}
}

func (k *subjectSizeChecker) checkSource(what string, s *StreamSource) {
	k.checkSubjects(what+" filter subject", s.FilterSubject)
	k.checkCount(what+" subject transform", len(s.SubjectTransforms))
	for _, t := range s.SubjectTransforms {
		k.checkSubjects(what+" subject transform", t.Source, t.Destination)
	}
	if x := s.External; x != nil {
		k.checkName(what+" stream name", s.Name, maxNameLen)
		k.checkSubjects(what+" external prefix", x.APIPrefix, x.DeliverPrefix)
	}
	if c := s.Consumer; c != nil {
		k.checkSubjects(what+" consumer deliver subject", c.DeliverSubject)
		// An invalid consumer name is reported later, with a more specific error.
		if ValidName(c.Name) {
			k.checkName(what+" consumer name", c.Name, maxNameLen)
		}
	}
}

// checkStreamSubjectSizes checks all subjects in a stream configuration against the server's maximum subject length.
func checkStreamSubjectSizes(c *StreamConfig, env *StreamEnv) *Error {
	for _, s := range c.Sources {
		if s == nil {
			return ErrSourceInvalidStreamName
		}
	}
	if env.MaxSubject == 0 {
		return nil
	}
	k := subjectSizeChecker{maxBytes: env.MaxSubject}
	k.checkSubjects("subject", c.Subjects...)
	if t := c.SubjectTransform; t != nil {
		k.checkSubjects("subject transform", t.Source, t.Destination)
	}
	if r := c.RePublish; r != nil {
		k.checkSubjects("republish subject", r.Source, r.Destination)
	}
	if c.Mirror != nil {
		k.checkSource("mirror", c.Mirror)
	}
	k.checkCount("source", len(c.Sources))
	for _, s := range c.Sources {
		k.checkSource("source", s)
	}
	return k.err
}

// checkConsumerSubjectSizes checks all subjects in a consumer configuration against the server's maximum subject
// length.
func checkConsumerSubjectSizes(c *ConsumerConfig, env *ConsumerEnv) *Error {
	if env.MaxSubject == 0 {
		return nil
	}
	k := subjectSizeChecker{maxBytes: env.MaxSubject}
	k.checkSubjects("consumer filter subject", c.Filters()...)
	k.checkSubjects("consumer deliver subject", c.DeliverSubject)
	k.checkName("consumer deliver group", c.DeliverGroup, env.MaxSubject)
	return k.err
}
