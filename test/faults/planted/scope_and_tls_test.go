package planted_test

// inScope returns a defect in the rule that nobody removes what they may not write.
func inScope(test, what, file, old, planted, failurePattern string) defect {
	return defect{what: what, file: file, old: old, new: planted, pkg: "test/security", test: test, failurePattern: failurePattern}
}

const streamScope = "jetstream/internal/stream/scope.go"

var scopeAndTLSDefects = []defect{
	inScope("TestNobodyRemovesWhatTheyMayNotWrite", "the writer of one key may roll up all", streamScope,
		"case p.rollup == store.RollupAll,", "case p.rollup == store.RollupAll && false,", `rollup of all: takes effect: true`),
	inScope("TestNobodyRemovesWhatTheyMayNotWrite", "a schedule may have any target", streamScope,
		"!p.scope.Covers(string(h.ScheduleTarget))", "false", `schedule: takes effect: true`),
	inScope("TestNobodyRemovesThroughRouteOrGateway", "the sender's permissions stay on its server", "internal/core/scope.go",
		"		if s != nil {", "		if s != nil && false {", `takes effect: true`),
	inScope("TestCopiedRollupStaysWithItsOrigin", "a source rolls up the messages of others", streamScope,
		"len(c.Subjects)+len(c.Sources) > 1", "len(c.Sources) > 1", `SHARED has`),
	{
		what: "a client stays without a certificate that a reload requires", file: "server/recheck_tls.go",
		old: "case needsCertificate &&", new: "case needsCertificate && false &&",
		pkg: "test/server", test: "TestStricterTLSClosesClients", failurePattern: `verify closes the client`,
	},
	{
		what: "a renewal of certificates closes connections", file: "server/recheck.go",
		old: "	if old != nil {\n", new: "	if old != nil && old != next {\n return errNoTLS\n } else if old != nil {\n",
		pkg: "test/server", test: "TestRenewedCertificatesLoseNothing", failurePattern: `Closing the connection`,
	},
	{
		what: "a revoked certificate keeps its open connections", file: "internal/auth/revocation/recheck.go",
		old: "r.isDue(key, start) || isAffected", new: "r.isDue(key, start)",
		pkg: "test/security", test: "TestRevocationEndsOpenConnections", failurePattern: `the revoked client is closed`,
	},
}
