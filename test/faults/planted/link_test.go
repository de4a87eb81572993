package planted_test

// inLinks returns a defect that a test of test/server has to find.
func inLinks(what, file, old, planted, test, failurePattern string) defect {
	return defect{what: what, file: file, old: old, new: planted, pkg: "test/server", test: test, failurePattern: failurePattern}
}

var linkDefects = []defect{
	inLinks("new permissions reconnect the routes", "route/reload.go",
		"if old.sameHandshake(next) {", "if old.sameHandshake(next) && old.samePermissions(next) {",
		"TestLinkPermissionsChangeInPlace", `the links were|the flow on`),
	inLinks("a route takes messages that it may not import", "route/message.go",
		"m.Account != nil && !c.mayImport(m.Subject)", "false", "TestRouteRefusesWithdrawnImport", `want nothing`),
	inLinks("a route is told nothing of new permissions", "route/permissions.go",
		"if !old.samePermissions(s) && c.conn.PeerIsMidge() {", "if false {", "TestQueueGroupAvoidsRefusingServer", `the permitted member got`),
	inLinks("a leafnode gets messages by its old permissions", "leafnode/permission_change.go",
		"\ts.user = user\n", "", "TestLeafnodeSurvivesWithdrawnRight", `the leafnode got`),
	inLinks("a message that was under way closes the leafnode connection", "leafnode/message.go",
		" || c.sources.hasChanged.Load()", "", "TestLeafnodeSurvivesWithdrawnRight", `connection ended`),
	inLinks("a leafnode keeps the interest that it may no longer serve", "leafnode/interest.go",
		"dst = c.appendInterestLine(dst, i, 0)", "", "TestLeafnodeSurvivesWithdrawnRight", `the leafnode got`),
	inLinks("a leafnode's pull outlasts its right", "leafnode/message.go",
		"c.recordPull(m, sent)", "", "TestPullEndsWithRightOfLeafnode", `the denied pull got`),
	inLinks("a leafnode answers a request that it may no longer receive", "leafnode/permission_change.go",
		"c.conn.ForgetDeniedRequests()", "", "TestLeafnodeAnswersOnlyPermittedRequests", `got "x" on "reply.one"`),
	inLinks("refused interest is forgotten", "leafnode/interest.go",
		"s.refused.Add(c.account, p.Subject, p.Queue, c.origin, p.Key, p.Weight)", "", "TestLeafnodeSurvivesWithdrawnRight", `the leafnode got`),
}
