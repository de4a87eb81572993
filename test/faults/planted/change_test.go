package planted_test

// inChange returns a defect in the way that a reload or a new JWT takes effect.
func inChange(what, file, old, planted, pkg, test string) defect {
	return defect{what: what, file: file, old: old, new: planted, pkg: pkg, test: test, failurePattern: `_test\.go:\d+: `}
}

// changeDefects break the rules of a change. [C-18]
var changeDefects = []defect{
	inChange("an import that stays is made again", "internal/core/import_change.go",
		"len(equal) > 0 {", "len(equal) > 1 {", "internal/core", "TestChangeTouchesOnlyWhatDiffers"),
	inChange("a narrowed import loses what it still covers", "internal/core/import_change.go",
		" && !im.hasSuccessorFor(subj)", "", "internal/core", "TestImportsDuringChange"),
	inChange("a closed connection gets the shadows of a new import", "internal/core/shadow.go",
		"if c.closeReason.Load() != 0 {", "if false {", "internal/core", "TestClosedConnectionGetsNoShadows"),
	inChange("an old import delivers under the new permissions", "internal/core/deliver.go",
		"if sub.viaImport.refuses(m.Subject) {", "if false {", "internal/core", "TestMatchFromBeforeChange"),
	inChange("a new import delivers under the old permissions", "internal/core/change.go",
		"\tch.retireImports(accounts)\n", "\tfor _, a := range accounts { a.Account.SetStreamImports(a.StreamImports) }\n",
		"internal/core", "TestImportsDuringChange"),
	inChange("permissions change in the middle of a batch", "internal/core/change.go",
		"ch.pause(g.Old.Account)", "", "internal/core", "TestChangeComesBetweenBatches"),
	inChange("an open request outlasts its import", "internal/core/response_table.go",
		"if r.viaImport.reaches(remote) {", "if true {", "internal/core", "TestOpenRequestsAfterChange"),
	inChange("an open pull outlasts its permission", "internal/core/end_pulls.go",
		"if p.isOpenLocked(now) &&", "if false && p.isOpenLocked(now) &&", "test/security", "TestWithdrawnRightEndsOpenPull"),
	inChange("each JWT of an exporter has its importers compiled again", "internal/auth/operator/install.go",
		"if old == nil || !authorizesSameImports(old, a) {", "if true {", "internal/auth/operator", "TestUpdateLeavesImportersAlone"),
}
