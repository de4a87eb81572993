package planted_test

const disclosureDir = "internal/trace/record/disclosure/"

// inTracing returns a defect that a test of test/tracing has to find.
func inTracing(test, what, file, old, planted, failurePattern string) defect {
	return defect{what: what, file: file, old: old, new: planted, pkg: "test/tracing", test: test, failurePattern: failurePattern}
}

// disclosureDefects break the rules of who may learn what over NATS.
var disclosureDefects = []defect{
	inTracing("TestWhoLearnsWhat", "a server reports all headers of a watched message", "internal/core/observation.go",
		"Redact.HidesInWatch", "Redact.HidesInTrace", `watch through the \w+: admin learns "subject id header`),
	inTracing("TestLifecycleEventsEndWithTheRight", "the right to publish is enough to follow a message", disclosureDir+"traces.go",
		" && t.Sender.MayFollow(t.Domain, stream)", "", `publisher:device listener:owner .* hears the-worker: true`),
	inTracing("TestLifecycleEventsEndWithTheRight", "lifecycle events outlast the right to them", "jetstream/internal/events/feed.go",
		"readers = r.selectReaders(dest.Subject)", "", `listener:reader .* hears "consumer":"late": true`),
	inTracing("TestWhoLearnsWhat", "a server reports the header values that a stream's error quotes", "internal/trace/record/report/exchange.go",
		"Redact.HidesInWatch", "Redact.HidesInTrace", `watch through the route: admin learns "subject id header`),
	inTracing("TestWhoLearnsWhat", "spans have the header values that a stream's error quotes", "internal/trace/otel/spans/fault.go",
		"func(string) bool { return true }", "func(string) bool { return false }", `spans through the \w+: admin learns "subject id header`),
	inTracing("TestWhoLearnsWhat", "an unknown sender, such as an importer, may follow a message", disclosureDir+"sender.go",
		"if !s.has(mayFindSome) {\n\t\treturn false", "if !s.has(mayFindSome) {\n\t\treturn s == \"\"", `follow through the route: guest learns "client`),
	inTracing("TestWhoLearnsWhat", "every asker learns the names of other users", disclosureDir+"asker.go",
		"if a.MayListUsers || name == a.User {", "if true {", `reader learns "[a-z ]*user`),
	inTracing("TestWhoLearnsWhat", "the history shows the denied publishes of other users", disclosureDir+"viewer.go",
		"if isDeniedPublish(e) &&", "if false &&", `denied publish through the \w+: reader learns "subject`),
	inTracing("TestWhoLearnsWhat", "an importer behind a leafnode counts as a user of the account", "jetstream/asker.go",
		" && sender != senderImporter", "", `through the leafnode: guest learns "[a-z ]*client`),
	inTracing("TestLeafnodeNarrowsWhatItsUsersLearn", "a leafnode is believed about its user's rights", "internal/core/sender.go",
		"m.sender.Through(a.Incoming, a.SeparatesAPI)", "m.sender.Through(nil, a.SeparatesAPI)", `explain: owner learns "client user`),
	inTracing("TestWatcherIsNotImpersonated", "a nats-server may say who has asked for a watch", "internal/pubsub/reserved/table.go",
		", IsOnlyFromMidge: true}", "}", `a forged request has started a watch`),
}
