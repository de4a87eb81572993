package conf

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// Size limits for the trace block. They bound the cost per message: the insiders and redacted headers are searched for
// each traced message, and the sampling rules for every message.
const (
	maxTraceDomainBytes = 256
	maxTraceInsiders    = 1024
	maxRedactedHeaders  = 256
	maxTraceSamples     = 64
)

// MsgTraceOpts configures who sees message traces, and which messages the server traces without being asked. The zero
// value shows everything to every publisher. [trace-control.md 1]
type MsgTraceOpts struct {
	// Domain names the tracing domain, a group of servers that traces can show as a single hop. If Domain is empty and
	// View is not trace.ViewFull, the cluster's name is used, or else the server's. [D-13]
	Domain string
	// View sets how much traces reveal about the domain to users who are not listed in Insiders.
	View    trace.View
	ViewPos Pos
	// Insiders lists who may ask for full traces, each as ACCOUNT or ACCOUNT/USER. In operator mode both are public
	// keys.
	Insiders    []string
	InsidersPos Pos
	// Redact lists the headers whose values no trace shows. A name that ends in * is a prefix. One that begins
	// with ! is instead shown by watches, which otherwise show only the values that identify a message. [D-12]
	Redact []string
	// Sample lists the standing watches: rules that select messages for continuous tracing. [D-26]
	Sample []TraceSample
	// History configures the history of failures.
	History HistoryOpts
	// NoFlows turns off the counting of flows.
	NoFlows bool
	// Expected names the findings that are listed apart, and raise nothing.
	Expected []ExpectedFinding
}

const maxExpectedFindings = 1000

// ExpectedFinding names findings of one kind. An empty Subject, Stream or Consumer matches any. [I-57]
type ExpectedFinding struct {
	Account  string // empty for a finding about a server
	Kind     string
	Subject  string // may contain wildcards
	Stream   string
	Consumer string
}

func (e *ExpectedFinding) check() error {
	var kinds []string
	for _, k := range flows.FindingKinds {
		kinds = append(kinds, string(k))
	}
	switch {
	case !slices.Contains(kinds, e.Kind):
		return fmt.Errorf("the kind of an expected finding is one of %s, and not %q", strings.Join(kinds, ", "), e.Kind)
	case e.Subject != "" && !subject.Valid(e.Subject):
		return fmt.Errorf("the subject %q of an expected finding is not valid", e.Subject)
	case strings.ContainsAny(e.Stream+e.Consumer, "*>"):
		return errors.New("the stream and the consumer of an expected finding take no wildcards; leave them out to match any")
	case e.Account == "" && e.Subject+e.Stream+e.Consumer != "":
		return errors.New("an expected finding with a subject, stream or consumer needs an account")
	case e.Account != "" && e.Kind == string(flows.KindLogin):
		return errors.New("an expected finding of the kind login takes no account, because a refused client is in none")
	}
	return nil
}

// TraceSample selects messages that are traced for the OTLP export and the live page. [D-26]
type TraceSample struct {
	Account string
	Subject string        // may contain wildcards
	Client  string        // the publisher's connection name; empty for any
	User    string        // the publisher's user; empty for any
	Rate    int           // maximum number of messages per second; 0 selects the default
	Failed  bool          // only messages that reached nobody, or that were dropped for some receiver
	Slower  time.Duration // only messages that took longer

	ResponseTimeout time.Duration // how long a request may wait for its response; 0 selects the default
}

func checkTraceDomain(name string) error {
	switch {
	case len(name) > maxTraceDomainBytes:
		return fmt.Errorf("the name of a tracing domain can have at most %d bytes", maxTraceDomainBytes)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		return fmt.Errorf("the tracing domain %q cannot contain spaces or control characters", name)
	}
	return nil
}

func checkTraceView(v trace.View) error {
	if v > trace.ViewNone {
		return fmt.Errorf("view should be full, opaque or none, got %d", v)
	}
	return nil
}

func checkInsider(entry string) error {
	if account, user, hasUser := strings.Cut(entry, "/"); account == "" || (hasUser && user == "") {
		return fmt.Errorf("an insider should be ACCOUNT or ACCOUNT/USER, got %q", entry)
	}
	return nil
}

// checkRedactedHeader returns an error if pattern can never match a header name. Such a typo would leave the intended
// header unredacted.
func checkRedactedHeader(pattern string) error {
	name := strings.TrimSuffix(pattern, "*")
	if pattern == "" || pattern == "!" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(":*,", r) }) {
		return fmt.Errorf(`redact should list header names, or prefixes such as "X-Api-*", got %q`, pattern)
	}
	return nil
}

var errSampleRate = fmt.Errorf("the rate of a sample should be between 1 and %d messages a second", watch.MaxRate)

func (s TraceSample) check() error {
	switch {
	case s.Account == "":
		return fmt.Errorf("a sample needs an account; on a server without accounts it is %q", GlobalAccount)
	case !subject.Valid(s.Subject):
		return fmt.Errorf(`a sample needs a subject such as "orders.>", got %q`, s.Subject)
	case s.Rate < 0 || s.Rate > watch.MaxRate:
		return errSampleRate
	case s.Slower < 0:
		return errors.New("slower cannot be negative")
	case s.ResponseTimeout < 0 || s.ResponseTimeout > watch.MaxResponseTimeout:
		return fmt.Errorf("response_timeout should be between 0 and %v", watch.MaxResponseTimeout)
	}
	return nil
}

// checkMsgTrace validates the trace block and the accounts' views. It repeats the decoder's checks for the sake of
// options that an embedding program has built. [D-14]
func (o *Options) checkMsgTrace() error {
	var problems []Problem
	report := func(path string, err error) {
		if err != nil {
			problems = append(problems, Problem{Pos: o.positions[path], Text: fmt.Sprintf("%s: %v", path, err)})
		}
	}
	t := &o.MsgTrace
	report("trace.domain", checkTraceDomain(t.Domain))
	report("trace.view", checkTraceView(t.View))
	report("trace.insiders", checkList(t.Insiders, maxTraceInsiders, checkInsider))
	report("trace.redact", checkList(t.Redact, maxRedactedHeaders, checkRedactedHeader))
	report("trace.sample", checkList(t.Sample, maxTraceSamples, func(s TraceSample) error {
		return cmp.Or(s.check(), o.checkAccountReference(s.Account))
	}))
	report("trace.expected", checkList(t.Expected, maxExpectedFindings, func(e ExpectedFinding) error { return e.check() }))
	report("trace.history", o.checkHistory())
	for _, a := range o.Accounts {
		report("accounts."+a.Name+".msg_trace", checkTraceView(a.TraceView))
	}
	if len(problems) > 0 {
		return &Errors{problems}
	}
	return nil
}

// checkList returns an error if the list has more than limit entries, or else the first error that check returns.
func checkList[T any](list []T, limit int, check func(T) error) error {
	if len(list) > limit {
		return fmt.Errorf("%d entries are too many: the limit is %d", len(list), limit)
	}
	for _, entry := range list {
		if err := check(entry); err != nil {
			return err
		}
	}
	return nil
}

// checkAccountReference returns an error if the server cannot have an account with the given name.
func (o *Options) checkAccountReference(name string) error {
	if name == GlobalAccount || name == cmp.Or(o.SystemAccount, DefaultSystemAccount) || o.account(name) != nil {
		return nil
	}
	switch {
	case !o.hasOperators():
		return fmt.Errorf("there is no account %q", name)
	case !validAccountKey(name):
		return fmt.Errorf("in operator mode an account is named by its public key, not by %q", name)
	}
	return nil
}

// checkInsiderExists returns an error if an entry of insiders cannot match any client.
func (o *Options) checkInsiderExists(entry string) error {
	account, name, hasUser := strings.Cut(entry, "/")
	if err := o.checkAccountReference(account); err != nil || !hasUser {
		return err
	}
	isAccount := func(a *Account) bool {
		return (a == nil && account == GlobalAccount) || (a != nil && a.Name == account)
	}
	if o.hasOperators() && !validUserKey(name) {
		return fmt.Errorf("in operator mode a user is named by its public key, not by %q", name)
	}
	if o.hasOperators() || o.AuthCallout != nil {
		return nil // the users are not known in advance
	}
	isSingleUser := name == o.Username && account == GlobalAccount
	isUser := slices.ContainsFunc(o.Users, func(u *User) bool { return u.Username == name && isAccount(u.Account) })
	isNkey := slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return u.Nkey == name && isAccount(u.Account) })
	if !isSingleUser && !isUser && !isNkey {
		return fmt.Errorf("account %q has no user %q", account, name)
	}
	return nil
}

// checkMsgTrace looks for entries of the trace block that have no effect. An unknown user in the insiders list is only
// a warning: the entry grants no access, and an error would block a reload that removes the user.
func (f *ineffectiveOptions) checkMsgTrace(o *Options) {
	for _, entry := range o.MsgTrace.Insiders {
		if err := o.checkInsiderExists(entry); err != nil {
			f.warnings = append(f.warnings, Problem{Pos: o.MsgTrace.InsidersPos, Text: fmt.Sprintf("the insider %q matches nobody: %v", entry, err)})
		}
	}
	f.warnIf(o.NoSystemAccount && len(o.MsgTrace.Sample) > 0, "trace.sample", "watches need the system account")
}
