package planted_test

// inDrops returns a defect that a test of test/tracing has to find.
func inDrops(what, file, old, planted, test, failurePattern string) defect {
	return defect{what: what, file: file, old: old, new: planted, pkg: "test/tracing", test: test, failurePattern: failurePattern}
}

// privacyDefects let the monitoring port, the log or the files show what messages were about.
var privacyDefects = []defect{
	inDrops("the monitoring port gives records without the live page", "internal/trace/record/disclosure/monitoring.go",
		"p.HasLivePage && ", "", "TestMonitoringPortGivesOnlyCounts", `/dropz to curl shows a key: true`),
	inDrops("the monitoring port gives records to another origin", "internal/trace/record/disclosure/monitoring.go",
		" && IsOwnOrigin(r)", "", "TestRecordsGoToNoOtherOrigin", `another website shows a key: true`),
	inDrops("the monitoring port gives records to any host name", "internal/trace/record/disclosure/monitoring.go",
		"IsRebindingSafeHost(r.Host, p.Host)", `IsRebindingSafeHost("localhost", p.Host)`, "TestRecordsGoToNoOtherOrigin", `a rebound name shows a key: true`),
	inDrops("the log has the subject of a watch", "internal/monitor/system/watch_leases.go",
		`Debugf("Watch %s selects`, `Noticef("Watch %s selects`, "TestMonitoringPortGivesOnlyCounts", `the log shows a watch's filter: true`),
	inDrops("an erasure leaves the history's files", "internal/trace/record/history/disk_erasures.go",
		"if w.running == w.done {", "if true {", "TestErasureLeavesNoTrace", `jane is still in .*history`),
	inDrops("an erasure leaves the id in the duplicate window", "jetstream/internal/stream/erase_traces.go",
		"s.dedupe.Erase([]byte(id), seq)", "", "TestErasureLeavesNoTrace", `jane is still in .*dedupe`),
	inDrops("an erasure leaves the subject in the checkpoint", "jetstream/store/file/commit.go",
		"s.numSealedErasures++", "", "TestErasureLeavesNoTrace", `jane is still in .*checkpoint`),
	inDrops("a server that was away hears of no erasure", "internal/trace/record/history/notice.go",
		"n.Erasures, _ = f.server.Broker.History().ListErasures(0)", "", "TestErasureReachesAllServers", `jane is still in .*history`),
	inDrops("a purge ends the history only where it is applied", "internal/core/link_call.go",
		"b.dropFinder.PurgeAccount(account, at)", "b.EndHistory(account, at)", "TestPurgeErasesHistoryWithoutJetStream", `former. is still in .*history`),
	inDrops("a key leaves the configurations readable", "jetstream/engine.go",
		"FS: &e.files, Cipher: opts.Cipher,", "FS: &e.files,", "TestKeyHidesSubjectsInAllFiles", `a subject is readable in .*stream.meta`),
}
