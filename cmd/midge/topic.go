package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/trace/link"
)

var errSubjectAndTopic = remedy.With(errors.New("a subject and --topic exclude each other"), "leave one of them out, and quote a topic or payload with spaces")

// prependTopicSubject returns args, preceded by the subject of the MQTT topic if the flag --topic was given.
func prependTopicSubject(c *cobra.Command, topic string, args []string) ([]string, error) {
	if !c.Flags().Changed("topic") {
		return args, nil
	}
	subject, err := explain.TopicSubject(topic)
	return append([]string{subject}, args...), err
}

// printTopicHint prints advice about MQTT after the trace of a message that nobody was interested in.
func (p *program) printTopicHint(topic, subject string, root *link.Node) {
	hint := explain.TopicHint(subject)
	if topic != "" {
		hint = "this trace shows only connected MQTT clients; midge explain --topic also lists sessions without a connection"
	}
	if ending, _ := root.Ending(); ending == link.NoInterest && hint != "" {
		fmt.Fprintf(p.stdout, "Note: %s\n", hint)
	}
}
