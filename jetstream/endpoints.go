package jetstream

import (
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
)

// endpoint is one subject of the API, with its handler and all that the routing of requests knows about it.
type endpoint struct {
	pattern string // the subject pattern after $JS.API.
	typ     string // the type of the response, such as "stream_create"; see api.TypeOf
	handler
	effect effect

	// streamToken is the index of the pattern's token that names the stream. If it is 0, the meta leader executes the
	// request.
	streamToken int
	// accountToken is the index of the token that names the stream's account, or 0 if that is the client's.
	accountToken int

	systemOnly      bool // other accounts get an error [JC-62]
	clusterOnly     bool // a standalone server sends an error
	keepsErrorType  bool // an error has the endpoint's type even for the system account, which has no JetStream
	isInfo          bool // counts against Options.MaxInfoRequests [jetstream-api.md 2]
	batches         bool // the handler sets request.call, unless it fails; see requestBatch
	changesSubjects bool // the response waits until the other servers know the account's subscriptions
	holdsPublishes  bool // the client's later publishes wait for the request; see request_order.go
	expires         bool // the request is not executed once its client has given up; see request.deadline

	servedByFollower bool       // a replica responds while the stream has no leader
	mayScaleDown     bool       // the request can leave the survivor of two replicas to lead alone
	offlineError     *api.Error // replaces api.ErrStreamOffline if the stream's only server is offline [JC-49]
	// isRetriedWhileOffline is set if the request gets errOfflineForNow in place of api.ErrStreamOffline.
	isRetriedWhileOffline bool
	// newEarlyBody, if set, returns the request's body. Invalid JSON then takes precedence over all other errors.
	newEarlyBody func() any

	// repeat fills in the response to a request that an earlier leader has executed. If it is nil, the client gets an
	// error.
	repeat func(r *request, resp response, result uint64) *api.Error
	// doneError is the handler's error if an earlier leader has executed the request, but could not record that.
	doneError *api.Error
}

// effect is the kind of change that a request makes, which decides how a cluster keeps it from taking effect twice.
// [JC-23]
type effect uint8

const (
	readsOnly effect = iota
	// changesInTurn is a change in one log entry of the stream. The handler adds the request's ID to that entry.
	changesInTurn
	// changesInSteps is a change that reaches beyond the stream's log. The ID is committed there before and after the
	// handler.
	changesInSteps
	// changesCluster is like changesInSteps, with the log of the meta group.
	changesCluster
	// endsMetaTerm is like changesCluster, but counts as done beforehand, because the executor can commit nothing
	// afterwards.
	endsMetaTerm
	// createsStream and deletesStream are guarded by the stream's record in the meta group.
	createsStream
	deletesStream
)

func (e effect) proxyKind() proxy.Kind {
	switch e {
	case readsOnly:
		return proxy.Read
	case createsStream:
		return proxy.Create
	case deletesStream:
		return proxy.Delete
	default:
		return proxy.Change
	}
}

// handler executes the requests of an endpoint.
type handler struct {
	newResponse func() response
	run         func(r *request, resp response) *api.Error
}

// handle makes a handler of a function with its own response type.
func handle[T any, P interface {
	*T
	response
}](run func(r *request, resp P) *api.Error) handler {
	return handler{func() response { return P(new(T)) }, func(r *request, resp response) *api.Error { return run(r, resp.(P)) }}
}

// endpoints lists the subjects of the API. For any other subject, see unserved.go.
// [J-1] [jetstream-api.md 2]
var endpoints = []endpoint{
	{pattern: "INFO", typ: "account_info", handler: handle(accountInfo), isInfo: true, keepsErrorType: true},
	{pattern: "STREAM.NAMES", typ: "stream_names", handler: handle(streamNames), isInfo: true},
	{pattern: "STREAM.LIST", typ: "stream_list", handler: handle(streamList), isInfo: true},
	{pattern: "STREAM.INFO.*", typ: "stream_info", handler: handle(streamInfo), streamToken: 2, isInfo: true, servedByFollower: true},
	{pattern: "STREAM.MSG.GET.*", typ: "stream_msg_get", handler: handle(getMsg), streamToken: 3, batches: true},
	{pattern: "STREAM.FIND.*", typ: "stream_find", handler: handle(findMessages), streamToken: 2, isInfo: true},
	{
		pattern: "CONSUMER.INFO.*.*", typ: "consumer_info", handler: handle(consumerInfo), streamToken: 2,
		isInfo: true, batches: true, offlineError: api.ErrConsumerOffline,
	},
	{pattern: "STREAM.EXPLAIN.*.*", typ: "consumer_explain", handler: handle(explainConsumer), streamToken: 2, isInfo: true},
	{pattern: "STREAM.EXPLAIN.*", typ: "stream_explain", handler: handle(explainStream), streamToken: 2, isInfo: true},
	{pattern: "CONSUMER.FAILED.*.*", typ: "consumer_failed", handler: handle(listFailed), streamToken: 2, isInfo: true},
	{pattern: "CONSUMER.RETRY.*.*", typ: "consumer_retry", handler: handle(retryFailed), streamToken: 2, effect: changesInTurn},
	{pattern: "CONSUMER.NAMES.*", typ: "consumer_names", handler: handle(consumerNames), streamToken: 2, isInfo: true},
	{pattern: "CONSUMER.LIST.*", typ: "consumer_list", handler: handle(consumerList), streamToken: 2, isInfo: true},

	newConsumerCreateEndpoint("CONSUMER.CREATE.*", 2),
	newConsumerCreateEndpoint("CONSUMER.CREATE.*.*", 2),
	newConsumerCreateEndpoint("CONSUMER.CREATE.*.*.>", 2),
	newConsumerCreateEndpoint("CONSUMER.DURABLE.CREATE.*.*", 3),
	{
		pattern: "CONSUMER.DELETE.*.*", typ: "consumer_delete", handler: handle(deleteConsumer), streamToken: 2,
		effect: changesInTurn, repeat: repeatSuccess, batches: true, changesSubjects: true, expires: true,
	},
	{
		pattern: "CONSUMER.PAUSE.*.*", typ: "consumer_pause", handler: handle(pauseConsumer), streamToken: 2,
		effect: changesInTurn, repeat: repeatPause, batches: true,
	},
	{
		pattern: "CONSUMER.UNPIN.*.*", typ: "consumer_unpin", handler: handle(unpinConsumer), streamToken: 2,
		effect: changesInTurn, repeat: repeatEmpty, batches: true,
	},
	{
		pattern: "CONSUMER.RESET.*.*", typ: "consumer_reset", handler: handle(resetConsumer), streamToken: 2,
		effect: changesInTurn, repeat: repeatReset,
	},
	{
		pattern: "CONSUMER.LEADER.STEPDOWN.*.*", typ: "consumer_leader_stepdown", handler: handle(stepDown), streamToken: 3,
		effect: changesInTurn, repeat: repeatSuccess,
	},
	{
		pattern: "CONSUMER.PEER.REMOVE.*.*", typ: "consumer_remove_peer", handler: handle(evacuateConsumer), streamToken: 3,
		effect: changesInTurn, repeat: repeatSuccess,
	},
	{
		pattern: "CONSUMER.PEER.EVACUATE.*.*", typ: "consumer_evacuate_peer", handler: handle(evacuateConsumer), streamToken: 3,
		effect: changesInTurn, repeat: repeatSuccess,
	},

	{pattern: "STREAM.CREATE.*", typ: "stream_create", handler: handle(createStream), streamToken: 2, effect: createsStream, changesSubjects: true},
	{pattern: "STREAM.RESTORE.*", typ: "stream_restore", handler: handle(restoreStream), streamToken: 2, effect: createsStream, changesSubjects: true},
	{
		pattern: "STREAM.DELETE.*", typ: "stream_delete", handler: handle(deleteStream), streamToken: 2,
		effect: deletesStream, changesSubjects: true, holdsPublishes: true, expires: true,
	},
	{
		pattern: "STREAM.UPDATE.*", typ: "stream_update", handler: handle(updateStream), streamToken: 2,
		effect: changesInSteps, repeat: repeatStreamInfo, changesSubjects: true, mayScaleDown: true,
	},
	{
		pattern: "STREAM.PURGE.*", typ: "stream_purge", handler: handle(purgeStream), streamToken: 2,
		effect: changesInTurn, repeat: repeatPurge, holdsPublishes: true, expires: true,
	},
	{
		pattern: "STREAM.MSG.DELETE.*", typ: "stream_msg_delete", handler: handle(deleteMsg), streamToken: 3,
		effect: changesInTurn, repeat: repeatSuccess,
	},
	{pattern: "STREAM.SNAPSHOT.*", typ: "stream_snapshot", handler: handle(snapshotStream), streamToken: 2, effect: changesInSteps},
	{
		pattern: "STREAM.LEADER.STEPDOWN.*", typ: "stream_leader_stepdown", handler: handle(stepDown), streamToken: 3,
		effect: changesInTurn, repeat: repeatSuccess,
	},
	{
		pattern: "STREAM.PEER.REMOVE.*", typ: "stream_remove_peer", handler: handle(removePeer), streamToken: 3,
		effect: changesInSteps, repeat: repeatSuccess, doneError: api.ErrClusterPeerNotMember,
	},
	{
		pattern: "STREAM.PEER.EVACUATE.*", typ: "stream_evacuate_peer", handler: handle(removePeer), streamToken: 3,
		effect: changesInSteps, repeat: repeatSuccess, doneError: api.ErrClusterPeerNotMember,
	},
	{
		pattern: "STREAM.CANCEL_MOVE.*", typ: "stream_cancel_move", handler: handle(cancelMove), streamToken: 2,
		effect: changesInSteps, repeat: repeatStreamInfo, doneError: api.ErrStreamReconfigureNotInProgress,
	},

	{
		pattern: "META.LEADER.STEPDOWN", typ: "meta_leader_stepdown", handler: handle(stepDownMeta), systemOnly: true, clusterOnly: true,
		effect: endsMetaTerm, repeat: repeatSuccess,
	},
	{
		pattern: "SERVER.REMOVE", typ: "meta_server_remove", handler: handle(removeServer), systemOnly: true, clusterOnly: true,
		effect: changesCluster, repeat: repeatSuccess, doneError: api.ErrClusterServerNotMember,
	},
	{
		pattern: "SERVER.ADMIT", typ: "meta_server_admit", handler: handle(readmitServer), systemOnly: true, clusterOnly: true,
		effect: changesCluster, repeat: repeatSuccess,
	},
	{
		pattern: "SERVER.EVACUATE", typ: "meta_server_evacuate", handler: handle(evacuateServer), systemOnly: true, clusterOnly: true,
		effect: changesCluster, repeat: repeatSuccess,
	},
	{
		pattern: "ACCOUNT.PURGE.*", typ: "account_purge", handler: handle(purgeAccount), systemOnly: true,
		effect: changesCluster, repeat: repeatAccountPurge, doneError: api.ErrNoAccount,
	},
	{
		pattern: "ACCOUNT.STREAM.MOVE.*.*", typ: "stream_update", handler: handle(moveStream), systemOnly: true, clusterOnly: true,
		accountToken: 3, streamToken: 4, changesSubjects: true,
		effect: changesInSteps, repeat: repeatStreamInfo, doneError: api.ErrStreamMoveInProgress,
	},
	{
		pattern: "ACCOUNT.STREAM.CANCEL_MOVE.*.*", typ: "stream_cancel_move", handler: handle(cancelMove), systemOnly: true, clusterOnly: true,
		accountToken: 3, streamToken: 4,
		effect: changesInSteps, repeat: repeatStreamInfo, doneError: api.ErrStreamReconfigureNotInProgress,
	},
}

func newConsumerCreateEndpoint(pattern string, streamToken int) endpoint {
	return endpoint{
		pattern: pattern, typ: "consumer_create", handler: handle(createConsumer), streamToken: streamToken,
		effect: changesInTurn, repeat: repeatConsumerCreate, batches: true, changesSubjects: true, isRetriedWhileOffline: true,
		newEarlyBody: func() any { return new(api.ConsumerRequest) },
	}
}

// findEndpoint returns the endpoint for a subject without its prefix $JS.API., or nil.
func findEndpoint(name string) *endpoint {
	for i := range endpoints {
		if subject.Matches(name, endpoints[i].pattern) {
			return &endpoints[i]
		}
	}
	return nil
}
