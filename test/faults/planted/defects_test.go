package planted_test

// defects lists the defects to plant, at least one for each invariant in docs/design/replication.md.
var defects = []defect{
	{
		invariant: 1, what: "a member acknowledges entries before they are written",
		file: "jetstream/internal/raft/entries.go", old: "if g.pendingBatch == nil {", new: "if true {",
		pkg: "jetstream/internal/raft", test: "TestAcknowledgementWaitsForASecondDisk", failurePattern: `acknowledged that only one disk has`,
	},
	{
		invariant: 1, what: "a new stream with a first_seq is served by one replica",
		file: "jetstream/internal/replica/replica.go", old: "LastSeq < max(c.FirstSeq, 1)", new: "LastSeq < min(max(c.FirstSeq, 1), 1)",
		pkg: "jetstream/internal/replica", test: "TestNewStreamWaitsForItsSecondReplica", failurePattern: `served by one replica`,
	},
	{
		invariant: 1, what: "a leader acknowledges a turn that it could not propose",
		file: "jetstream/internal/stream/commit.go", old: "s.broken = err", new: "",
		pkg: "jetstream/internal/stream", test: "TestFailedTurnIsNotAcknowledged", failurePattern: `which no other replica has`,
	},
	{
		invariant: 2, what: "a member votes after a power failure as if it had lost no entries",
		file: "jetstream/internal/raft/group.go", old: "if g.saved.recovering {", new: "if false {",
		pkg: "jetstream/internal/raft", test: "TestMajorityThatLostAnEntryElectsNoLeader", failurePattern: `was acknowledged before`,
	},
	{
		invariant: 3, what: "responses are sent before their turn is committed",
		file: "jetstream/internal/stream/effect.go", old: "s.waitingTurns = append(s.waitingTurns, turnAwaitingCommit{",
		new: "for i := range s.effects { s.runPostCommitEffect(&s.effects[i], nil) }; s.effects = s.effects[:0]; " +
			"s.waitingTurns = append(s.waitingTurns, turnAwaitingCommit{",
		pkg: "jetstream/internal/stream", test: "TestReplicatedStream", failurePattern: `was stored as|after its acknowledgement was confirmed`,
	},
	{
		invariant: 3, what: "a leader serves reads without a read index",
		file: "jetstream/internal/stream/effect.go", old: "s.readIndex = s.log.ReadIndex()", new: "",
		pkg: "jetstream/internal/replica", test: "TestDeposedLeaderDoesNotRespond", failurePattern: `the deposed leader (reads|responds)`,
	},
	{
		invariant: 3, what: "a snapshot contains an uncommitted removal",
		file: "jetstream/store/file/snapshot.go", old: "unsettled != nil && (err != nil || seq != next)", new: "false",
		pkg: "jetstream/internal/catchup", test: "TestLeaderServesMessagesWhileUncommitted", failurePattern: `beside the removal of message`,
	},
	{
		invariant: 4, what: "a follower does not record the message IDs that its leader has stored",
		file: "jetstream/internal/stream/lead.go", old: "ids = appendMsgID(ids, m)", new: "",
		pkg: "jetstream/internal/stream", test: "TestReplicatedStream", failurePattern: `(?m:N\d has$)|was stored as`,
	},
	{
		invariant: 4, what: "a follower does not compare its totals with those of the leader",
		file: "jetstream/internal/stream/totals.go", old: "own != metadata[i].Totals", new: "false",
		pkg: "jetstream/internal/replica", test: "TestReplicaThatDiffersIsReplaced", failurePattern: `differs, replaced are \[false false false\]`,
	},
	{
		invariant: 4, what: "a follower continues past an entry that it could not apply",
		file: "jetstream/internal/stream/lead.go", old: "if s.broken == nil {", new: "if true {",
		pkg: "jetstream/internal/stream", test: "TestFollowerSkipsNoEntry", failurePattern: `N2 has`,
	},
	{
		invariant: 5, what: "a removed member whose log is gone rejoins with its old ID",
		file: "jetstream/internal/raft/group.go", old: "s.id >= x.to", new: "s.id > x.to",
		pkg: "jetstream/internal/raft", test: "TestRemovedMemberIgnoresItsOldID", failurePattern: `member \d is back`,
	},
	{
		invariant: 6, what: "a server does not notice that its disk was restored to an earlier state",
		file: "jetstream/internal/raft/host.go", old: "!h.journalContainsPosition(x.positionToVerify)", new: "false",
		pkg: "jetstream/internal/raft", test: "TestDiskRestoredFromBackup", failurePattern: `not told|was acknowledged before`,
	},
	{
		invariant: 7, what: "a damaged message is not fetched from other replicas",
		file: "jetstream/store/file/repair.go", old: "return s.fetch(seq, into)", new: "return err",
		pkg: "jetstream/internal/replica", test: "TestCorruptMessageIsRepairedFromReplica", failurePattern: `the damaged message is read as ""`,
	},
	{
		invariant: 8, what: "a replica without an assignment is deleted",
		file: "jetstream/internal/reconcile/stored.go", old: "return RefuseUnassigned", new: "return DiscardStored",
		pkg: "test/jetstream", test: "TestLostMetaGroupDeletesNothing", failurePattern: `has kept 0 messages`,
	},
	{
		invariant: 8, what: "a deletion counts for every stream of that name",
		file: "jetstream/internal/meta/assignments.go", old: "a.StreamConfig == nil && a.ID == id", new: "a.StreamConfig == nil",
		pkg: "test/jetstream", test: "TestDeletionIsForOneStreamOnly", failurePattern: `the first stream was deleted too`,
	},
	{
		invariant: 9, what: "the old replica is removed before the new one has caught up",
		file: "jetstream/internal/raft/change.go", old: "!g.isCaughtUp(m.ID)", new: "false",
		pkg: "jetstream/internal/raft", test: "TestOldReplicaStaysUntilNewOneCatchesUp", failurePattern: `without N2 nothing is acknowledged`,
	},
	{
		invariant: 9, what: "a membership change skips joint consensus",
		file: "jetstream/internal/raft/change.go", old: "now = g.node.ApplyConfChange(&c)",
		new: "if now = g.node.ApplyConfChange(&c); len(now.VotersOutgoing) > 0 { now = g.node.ApplyConfChange(&pb.ConfChangeV2{}) }",
		pkg: "jetstream/internal/raft", test: "TestChangeOfMembersNeedsBothMajorities", failurePattern: `has acknowledged an entry alone`,
	},
	{
		invariant: 10, what: "a stream with one replica moves without its messages",
		file: "jetstream/internal/catalog/assign.go", old: `rec.Group == "" && !slices.Equal(servers, rec.Members)`, new: "false",
		pkg: "test/jetstream", test: "TestRemovedReplicasLeaveTheStreamWhole", failurePattern: `not on the disk of the server that has it`,
	},
	{
		invariant: 10, what: "a replica is removed although no server can replace it",
		file: "jetstream/internal/cluster/placer.go", old: "return nil, api.ErrPeerRemap", new: "return stay, nil",
		pkg: "test/jetstream", test: "TestLastReplicaIsNotRemoved", failurePattern: `removing the last replica gets the error code 0`,
	},
	{
		invariant: 10, what: "a stream whose only replica was on a removed server is assigned to another",
		file: "jetstream/internal/cluster/registrar_system.go", old: `a.Group != "" && slices.ContainsFunc(entry.Members, st.IsPresent) && `, new: "",
		pkg: "test/jetstream", test: "TestStreamOfARemovedServerComesBackWhole", failurePattern: `given to a server that does not have it`,
	},
	{
		invariant: 11, what: "only a hundred groups hear that a server is lost",
		file: "jetstream/internal/raft/peer.go", old: "slices.Clone(h.groups)", new: "slices.Clone(h.groups[:min(len(h.groups), 100)])",
		pkg: "jetstream/internal/raft", test: "TestFailoverOfManyGroups", failurePattern: `of 500 groups have no leader after a second`,
	},
	{
		invariant: 11, what: "streams propose nothing while the meta group has no leader",
		file: "jetstream/internal/cluster/node.go", old: "return node.driver.callInBatch(p, f)",
		new: `if node.State().Leader == "" { return ErrNoLeader }; return node.driver.callInBatch(p, f)`,
		pkg: "test/jetstream", test: "TestPublishesNeedNoMetaLeader", failurePattern: `without a meta leader a publish gets the response`,
	},
	{
		invariant: 12, what: "a new leader does not redeliver unacknowledged messages",
		file: "jetstream/internal/consumer/open.go", old: "c.redelivery.resumeAckWaits(c)", new: "",
		pkg: "jetstream/internal/replica", test: "TestConsumersGoOnThroughStepDowns", failurePattern: `has stopped: "open 0" does not come`,
	},
	{
		invariant: 12, what: "a successor does not take the waiting pulls over",
		file: "jetstream/internal/replica/lead.go", old: "sm.TakeOver(r.consumers)", new: "",
		pkg: "jetstream/internal/replica", test: "TestPullIsHandedOver", failurePattern: `the client has got \[\], want`,
	},
	{
		invariant: 13, what: "all groups of a server catch up at once",
		file: "jetstream/internal/raft/catchup.go", old: "maxCatchUps = 2", new: "maxCatchUps = 1000",
		pkg: "jetstream/internal/raft", test: "TestSnapshotPartsInFlightAreLimited", failurePattern: `\d\d snapshot parts were in flight`,
	},
	{
		invariant: 13, what: "a snapshot is sent in one part",
		file: "jetstream/internal/catchup/sender.go", old: "Messages(q.from, partBytes)", new: "Messages(q.from, 1<<30)",
		pkg: "jetstream/internal/catchup", test: "TestSnapshotIsSentInSmallParts", failurePattern: `a part has \d+ bytes`,
	},
	{
		invariant: 13, what: "a leader that has paused for a snapshot waits for a tick",
		file: "jetstream/internal/raft/catchup.go", old: "g.applied != appliedAtRequest && len(g.uncommittedSizes) == 0", new: "false",
		pkg: "jetstream/internal/replica", test: "TestCatchingUpStallsNoPublish", failurePattern: `publish \d+ has waited`,
	},
	{
		invariant: 14, what: "a panic in etcd/raft is not caught",
		file: "jetstream/internal/raft/group.go", old: "recover()", new: "any(nil)",
		pkg: "jetstream/internal/raft", test: "TestRaftPanicEndsOneGroup", failurePattern: `panic: .*removed all voters`,
	},
	{
		invariant: 14, what: "a replica that fails ends all groups of its server",
		file: "jetstream/internal/raft/entries.go", old: `g.stopLocally(fmt.Errorf("group %s, entry %d`,
		new: `g.host.failAllGroups(fmt.Errorf("group %s, entry %d`,
		pkg: "jetstream/internal/raft", test: "TestFailedStateMachine", failurePattern: `it did not end alone`,
	},
	{
		invariant: 15, what: "a leader ignores the requests in its log",
		file: "jetstream/internal/stream/requests.go", old: "return s.requests.Check(t)", new: "return proxy.Fresh, 0",
		pkg: "test/faults/simulation", test: "TestLateAttemptHasNoEffect", failurePattern: `unexpected response|taken effect again`,
	},
	{
		invariant: 16, what: "a voter does not tell the candidate that entries may be lost",
		file: "jetstream/internal/raft/entries.go", old: "m.GetType() == pb.MsgVoteResp && g.suspectsLoss", new: "false",
		pkg: "test/faults/simulation", test: "TestStaleMemoryReplicaSkipsLostSequences", failurePattern: `gets the sequence`,
	},
}
