package planted_test

// defects has at least one for each invariant.
var defects = []defect{
	{
		invariant: 1, what: "a member confirms entries before they are written",
		file: "jetstream/internal/raft/entries.go", old: "if g.writes == nil {", new: "if true {",
		pkg: "jetstream/internal/raft", test: "TestAcknowledgementWaitsForASecondDisk", says: `acknowledged that only one disk has`,
	},
	{
		invariant: 1, what: "a new stream with a first_seq is served by one copy",
		file: "jetstream/internal/replica/replica.go", old: "LastSeq < max(c.FirstSeq, 1)", new: "LastSeq == 0",
		pkg: "jetstream/internal/replica", test: "TestNewStreamWaitsForItsSecondCopy", says: `served by one copy`,
	},
	{
		invariant: 1, what: "a leader acknowledges a turn that it could not propose",
		file: "jetstream/internal/stream/log.go", old: "s.broken = err", new: "",
		pkg: "jetstream/internal/stream", test: "TestFailedTurnIsNotAcknowledged", says: `which no other copy has`,
	},
	{
		invariant: 2, what: "a member that has lost power votes as if it had forgotten nothing",
		file: "jetstream/internal/raft/group.go", old: "if g.saved.recovering {", new: "if false {",
		pkg: "jetstream/internal/raft", test: "TestForgetfulMajorityElectsNobody", says: `was acknowledged before`,
	},
	{
		invariant: 3, what: "answers leave before their turn is agreed on",
		file: "jetstream/internal/stream/effect.go", old: "s.waiting = append(s.waiting, outcome{index:",
		new: "for i := range s.effects { s.finishEffect(&s.effects[i], nil) }; s.effects = s.effects[:0]; s.waiting = append(s.waiting, outcome{index:",
		pkg: "jetstream/internal/stream", test: "TestStreamWithCopies", seeds: 30, says: `was stored as|after its acknowledgement was confirmed`,
	},
	{
		invariant: 3, what: "a leader answers reads without asking whether it still leads",
		file: "jetstream/internal/stream/effect.go", old: "s.readIndex = s.log.ReadIndex()", new: "",
		pkg: "jetstream/internal/replica", test: "TestFormerLeaderAnswersNothing", says: `the former leader (reads|answers)`,
	},
	{
		invariant: 3, what: "a copy that catches up is told of a removal that is not agreed on",
		file: "jetstream/store/file/image.go", old: "unsettled != nil && (err != nil || seq != next)", new: "false",
		pkg: "jetstream/internal/catchup", test: "TestMessagesComeWhileTheLeaderIsAhead", says: `beside the removal of message`,
	},
	{
		invariant: 4, what: "a copy does not keep the ids of the messages that its leader has stored",
		file: "jetstream/internal/stream/lead.go", old: "came = appendID(came, m)", new: "",
		pkg: "jetstream/internal/stream", test: "TestStreamWithCopies", seeds: 30, says: `(?m:N\d has$)|was stored as`,
	},
	{
		invariant: 4, what: "a copy finds any totals equal to its own",
		file: "jetstream/internal/stream/entry_compare.go", old: "own != notes[i].Totals", new: "false",
		pkg: "jetstream/internal/replica", test: "TestCopyThatDiffersIsReplaced", says: `differs, replaced are \[false false false\]`,
	},
	{
		invariant: 4, what: "a copy goes on behind an entry that it could not apply",
		file: "jetstream/internal/stream/lead.go", old: "if s.broken == nil {", new: "if true {",
		pkg: "jetstream/internal/stream", test: "TestCopySkipsNoEntry", says: `N2 has`,
	},
	{
		invariant: 5, what: "a removed member, whose log is gone, comes back under its old number",
		file: "jetstream/internal/raft/group.go", old: "s.id >= x.to", new: "s.id > x.to",
		pkg: "jetstream/internal/raft", test: "TestRemovedMemberIgnoresItsOldNumber", says: `member \d is back`,
	},
	{
		invariant: 6, what: "a server confirms any place in its journal that others have heard of",
		file: "jetstream/internal/raft/host.go", old: "!h.hasMark(x.mark)", new: "false",
		pkg: "jetstream/internal/raft", test: "TestDiskThatWasSetBack", says: `not told|was acknowledged before`,
	},
	{
		invariant: 7, what: "a damaged message is not asked of other copies",
		file: "jetstream/store/file/heal.go", old: "return s.ask(seq, into)", new: "return err",
		pkg: "jetstream/internal/replica", test: "TestRottenMessageComesBack", says: `the damaged message is read as ""`,
	},
	{
		invariant: 8, what: "a copy that the list does not have is deleted",
		file: "jetstream/cluster_replicas.go", old: "return errNotAssigned", new: "return acc.discardStream(s)",
		pkg: "test/jetstream", test: "TestLostListDeletesNothing", says: `has kept 0 messages`,
	},
	{
		invariant: 8, what: "a deletion counts for every stream of that name",
		file: "jetstream/internal/meta/assignments.go", old: "a.StreamConfig == nil && a.ID == id", new: "a.StreamConfig == nil",
		pkg: "test/jetstream", test: "TestDeletionIsForOneStreamOnly", says: `the first stream was deleted too`,
	},
	{
		invariant: 9, what: "the old copy goes before the new one has anything",
		file: "jetstream/internal/raft/change.go", old: "!g.hasLearned(m.ID)", new: "false",
		pkg: "jetstream/internal/raft", test: "TestOldCopyStaysUntilTheNewOneHasAll", says: `without N2 nothing is acknowledged`,
	},
	{
		invariant: 9, what: "the majority of the new members counts alone at once",
		file: "jetstream/internal/raft/change.go", old: "now = g.node.ApplyConfChange(&c)",
		new: "if now = g.node.ApplyConfChange(&c); len(now.VotersOutgoing) > 0 { now = g.node.ApplyConfChange(&pb.ConfChangeV2{}) }",
		pkg: "jetstream/internal/raft", test: "TestChangeOfMembersNeedsBothMajorities", says: `has acknowledged an entry alone`,
	},
	{
		invariant: 10, what: "a stream with one copy moves without its messages",
		file: "jetstream/cluster_move.go", old: `entry.Group == "" && !slices.Equal(servers, a.Members)`, new: "false",
		pkg: "test/jetstream", test: "TestRemovedCopiesLeaveTheStreamWhole", says: `not on the disk of the server that has it`,
	},
	{
		invariant: 10, what: "a copy is removed although no server can take it",
		file: "jetstream/internal/cluster/placer.go", old: "return nil, api.ErrPeerRemap", new: "return stay, nil",
		pkg: "test/jetstream", test: "TestLastCopyIsNotRemoved", says: `removing the last copy is answered with 0`,
	},
	{
		invariant: 10, what: "the only copy of a removed server is given to another one",
		file: "jetstream/internal/cluster/registrar_system.go", old: `a.Group != "" && slices.ContainsFunc(`, new: "slices.ContainsFunc(",
		pkg: "test/jetstream", test: "TestStreamOfARemovedServerComesBackWhole", says: `given to a server that does not have it`,
	},
	{
		invariant: 11, what: "only a hundred groups hear that a server is lost",
		file: "jetstream/internal/raft/peer.go", old: "slices.Clone(h.groups)", new: "slices.Clone(h.groups[:min(len(h.groups), 100)])",
		pkg: "jetstream/internal/raft", test: "TestFailoverOfManyGroups", says: `of 500 groups have no leader after a second`,
	},
	{
		invariant: 11, what: "streams propose nothing while the list has no leader",
		file: "jetstream/internal/cluster/node.go", old: "return node.driver.call(f)", new: `if node.State().Leader == "" { return ErrNoLeader }; return node.driver.call(f)`,
		pkg: "test/jetstream", test: "TestPublishesNeedNoLeaderOfTheList", says: `without a leader of the list a publish is answered`,
	},
	{
		invariant: 12, what: "a new leader does not deliver again what is not acknowledged",
		file: "jetstream/internal/consumer/open.go", old: "c.redelivery.recover(c)", new: "",
		pkg: "jetstream/internal/replica", test: "TestConsumersGoOnThroughStepDowns", says: `has stopped: "open 0" does not come`,
	},
	{
		invariant: 12, what: "waiting pulls are not told that the leader changes",
		file: "jetstream/internal/stream/lead.go", old: `c.EndPulls(api.LeadershipChange, false)`, new: "_ = api.LeadershipChange",
		pkg: "test/jetstream", test: "TestPullThroughAStepDown", says: `the pull is answered with`,
	},
	{
		invariant: 13, what: "all groups of a server catch up at once",
		file: "jetstream/internal/raft/catchup.go", old: "maxCatchUps = 2", new: "maxCatchUps = 1000",
		pkg: "jetstream/internal/raft", test: "TestReturningServerTakesLittleAtATime", says: `\d\d parts of states were under way`,
	},
	{
		invariant: 13, what: "all that a copy lacks is read for one question",
		file: "jetstream/internal/catchup/sender.go", old: "Messages(q.from, partBytes)", new: "Messages(q.from, 1<<30)",
		pkg: "jetstream/internal/catchup", test: "TestStateComesInSmallParts", says: `a part has \d+ bytes`,
	},
	{
		invariant: 13, what: "a leader that has paused to show its state waits for a tick",
		file: "jetstream/internal/raft/catchup.go", old: "g.applied != asked && len(g.uncommitted) == 0", new: "false",
		pkg: "jetstream/internal/replica", test: "TestCatchingUpStallsNoPublish", says: `publish \d+ has waited`,
	},
	{
		invariant: 14, what: "a panic of the Raft library is not caught",
		file: "jetstream/internal/raft/group.go", old: "recover()", new: "any(nil)",
		pkg: "jetstream/internal/raft", test: "TestPanicOfTheLibraryEndsOneGroup", says: `panic: .*removed all voters`,
	},
	{
		invariant: 14, what: "a copy that fails ends all groups of its server",
		file: "jetstream/internal/raft/entries.go", old: `g.end(fmt.Errorf("group %s, entry %d`, new: `g.host.fail(fmt.Errorf("group %s, entry %d`,
		pkg: "jetstream/internal/raft", test: "TestFailedMachine", says: `it did not end alone`,
	},
}
