package devcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// requestTimeout is the time after which a JetStream API request is sent again.
	requestTimeout = 5 * time.Second
	// maxParallelRequests limits the API requests that a reset has in flight.
	maxParallelRequests = 16
)

// callAPI sends a JetStream API request in an account of the node's server. It repeats the request while there is no
// response or no leader. A refusal is returned as an *api.Error.
func (n *Node) callAPI(ctx context.Context, account, subject string, body []byte) error {
	in := n.instance.Load()
	if _, err := in.server.LookupAccount(account); err != nil {
		return fmt.Errorf("account %q: %w", account, err)
	}
	var response struct{ Error *api.Error }
	err := poll(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		text, err := in.Request(ctx, account, subject, body)
		if err != nil {
			return err
		}
		response.Error = nil
		if err := json.Unmarshal(text, &response); err != nil {
			return err
		}
		if response.Error != nil && hasSameErrCode(response.Error, api.ErrClusterNotAvail) {
			return response.Error
		}
		return nil
	})
	if err == nil && response.Error != nil {
		return response.Error
	}
	return err
}

// hasSameErrCode reports whether err is a JetStream error with the same code as kind.
func hasSameErrCode(err error, kind *api.Error) bool {
	refusal, ok := errors.AsType[*api.Error](err)
	return ok && refusal.ErrCode == kind.ErrCode
}

// Reset returns the system to its initial state. Afterwards, all servers are running and connected, and only the
// configured streams and consumers exist, without messages. Faults and recorded messages are cleared, and the clock
// shows real time. Clients stay connected, stalled ones resume, and leafnode servers are kept.
func (sys *System) Reset(ctx context.Context) error {
	return sys.runOperation(ctx, func(ctx context.Context) error {
		sys.Sandbox.ResumeClients("", "")
		if err := sys.restoreNodes(ctx); err != nil {
			return err
		}
		if err := sys.readmitRemovedServers(ctx); err != nil {
			return err
		}
		if err := sys.deleteStreams(ctx); err != nil {
			return err
		}
		sys.Sandbox.Reset()
		return sys.createAssets(ctx)
	})
}

// readmitRemovedServers undoes SERVER.REMOVE requests, and waits until the servers are members of the meta group again.
func (sys *System) readmitRemovedServers(ctx context.Context) error {
	readmitted := false
	err := poll(ctx, func() (err error) {
		for _, n := range sys.Nodes() {
			e := n.instance.Load().JetStream()
			if e == nil {
				if readmitted { // JetStream restarts on a readmitted server
					err = fmt.Errorf("server %s has not started JetStream", n.Name)
				}
				continue
			}
			for _, name := range e.RemovedServers() {
				readmitted, err = true, errors.Join(fmt.Errorf("server %s is removed from the cluster", name), e.Node().ReadmitServer(name))
			}
		}
		return err
	})
	if err != nil || !readmitted {
		return err
	}
	return sys.awaitReady(ctx)
}

// streamID identifies a stream in a system.
type streamID struct {
	leaf          *Node // the leafnode server that has the stream; nil if the stream is in a cluster
	account, name string
}

// listStreams returns the streams that the running servers know of, each with one of those servers.
func (sys *System) listStreams() map[streamID]*Node {
	streams := map[streamID]*Node{}
	for _, n := range sys.Nodes() {
		e := n.instance.Load().JetStream()
		if e == nil || n.State() == Stopped {
			continue
		}
		for _, account := range e.EnabledAccounts() {
			for _, name := range e.StreamNames(account) {
				id := streamID{account: account, name: name}
				if n.IsLeaf {
					id.leaf = n
				}
				streams[id] = n
			}
		}
	}
	return streams
}

func (sys *System) deleteStreams(ctx context.Context) error {
	var requests errgroup.Group
	requests.SetLimit(maxParallelRequests)
	for id, n := range sys.listStreams() {
		// MQTT clients stay connected, so their sessions and the consumers of their subscriptions must stay too.
		operation := "STREAM.DELETE."
		if id.name == "$MQTT_sess" {
			continue
		} else if strings.HasPrefix(id.name, "$MQTT_") {
			operation = "STREAM.PURGE."
		}
		requests.Go(func() error {
			if err := n.callAPI(ctx, id.account, api.Prefix+operation+id.name, nil); err != nil && !hasSameErrCode(err, api.ErrStreamNotFound) {
				return fmt.Errorf("delete stream %s: %w", id.name, err)
			}
			return nil
		})
	}
	return requests.Wait()
}

// createAssets creates the configured streams, and then the configured consumers.
func (sys *System) createAssets(ctx context.Context) error {
	defer sys.speedUpRaftBootstrap(ctx)()
	for _, streams := range []bool{true, false} {
		var requests errgroup.Group
		requests.SetLimit(maxParallelRequests)
		for _, a := range sys.config.Assets {
			if a.IsStream() == streams {
				requests.Go(func() error { return sys.Nodes()[0].createAsset(ctx, a) })
			}
		}
		if err := requests.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// assignDefaultAccount puts each asset that specifies no account into the default account. It runs only once, so that
// Reset recreates the assets in the same account even if accounts have been added since.
func (sys *System) assignDefaultAccount() (err error) {
	sys.config.Assets = slices.Clone(sys.config.Assets)
	for i := range sys.config.Assets {
		if a := &sys.config.Assets[i]; a.Account == "" {
			a.Account, err = sys.Nodes()[0].findDefaultAccount()
			if err != nil {
				return a.WrapError(err)
			}
		}
	}
	return nil
}

func (n *Node) createAsset(ctx context.Context, a Asset) error {
	body := a.Body
	if n.system.config.Servers == 1 {
		body = a.BodyWithOneReplica()
	}
	if err := n.callAPI(ctx, a.Account, a.Subject, body); err != nil {
		return a.WrapError(err)
	}
	return nil
}

// findDefaultAccount returns the account for assets that do not specify one: the only account that has JetStream, or
// else the account of no_auth_user.
func (n *Node) findDefaultAccount() (string, error) {
	in := n.instance.Load()
	e := in.JetStream()
	if e == nil {
		return "", errors.New("JetStream is disabled")
	}
	// A resolver loads accounts on demand, so the server does not know all of them.
	if len(in.options.TrustedOperators) > 0 {
		return "", errors.New(`add an "account" with the account's public key; operator mode has no default account`)
	}
	accounts := e.EnabledAccounts()
	if len(accounts) == 1 {
		return accounts[0], nil
	}
	for _, u := range in.options.Users {
		if u.Username == in.options.NoAuthUser && u.Account != nil {
			return u.Account.Name, nil
		}
	}
	return "", errors.New(`add an "account", because the configuration does not have exactly one account with JetStream`)
}

// findStream returns the stream with the given name. The account may be empty if only one account has such a stream. A
// stream in a cluster takes precedence over one on a leafnode server.
func (sys *System) findStream(account, name string) (streamID, error) {
	found := slices.DeleteFunc(slices.Collect(maps.Keys(sys.listStreams())), func(id streamID) bool {
		return id.name != name || (account != "" && id.account != account)
	})
	if inClusters := slices.DeleteFunc(slices.Clone(found), func(id streamID) bool { return id.leaf != nil }); len(inClusters) > 0 {
		found = inClusters
	}
	switch len(found) {
	case 0:
		if !slices.ContainsFunc(sys.Nodes(), func(n *Node) bool { return n.State() != Stopped }) {
			return streamID{}, errors.New("no server is running")
		}
		return streamID{}, fmt.Errorf("there is no stream %q", name)
	case 1:
		return found[0], nil
	}
	return streamID{}, fmt.Errorf("there are %d streams named %q; give the account", len(found), name)
}

// listReplicas returns the number of replicas that a stream should have, and the nodes that can lead it. An isolated
// server can lead only a stream that has no other replica.
func (sys *System) listReplicas(id streamID) (total int, available []*Node) {
	if id.leaf != nil || sys.numClusterServers() == 1 {
		return 1, sys.filterNodes(func(n *Node) bool { return n == id.leaf || (id.leaf == nil && !n.IsLeaf) })
	}
	var members []string
	for _, n := range sys.Nodes()[:sys.numClusterServers()] {
		e := n.instance.Load().JetStream()
		if e == nil || n.State() == Stopped {
			continue
		}
		if members == nil || n.isReachable() {
			if known := e.StreamMembers(id.account, id.name); known != nil {
				members = known
			}
		}
	}
	return len(members), sys.filterNodes(func(n *Node) bool {
		return slices.Contains(members, n.Name) && (n.isReachable() || (len(members) == 1 && n.State() != Stopped))
	})
}

// StreamLeader waits until a stream has a leader, and returns it. The account may be empty if only one account has a
// stream of that name.
func (sys *System) StreamLeader(ctx context.Context, account, stream string) (leader *Node, err error) {
	err = sys.runOperation(ctx, func(ctx context.Context) error {
		id, err := sys.findStream(account, stream)
		if err == nil {
			leader, err = sys.awaitLeader(ctx, id)
		}
		return err
	})
	return leader, err
}

func (sys *System) awaitLeader(ctx context.Context, id streamID) (leader *Node, err error) {
	if total, available := sys.listReplicas(id); 2*len(available) <= total {
		return nil, fmt.Errorf("stream %q cannot have a leader: %d of its %d replicas are available", id.name, len(available), total)
	}
	err = poll(ctx, func() error {
		_, available := sys.listReplicas(id)
		leaders := slices.DeleteFunc(available, func(n *Node) bool { return !n.Server().JetStreamIsStreamLeader(id.account, id.name) })
		if len(leaders) != 1 {
			return fmt.Errorf("stream %q has no leader", id.name)
		}
		leader = leaders[0]
		return nil
	})
	return leader, err
}

// StepDown makes another replica the leader of a stream, and returns the new leader. The arguments are those of
// StreamLeader.
func (sys *System) StepDown(ctx context.Context, account, stream string) (leader *Node, err error) {
	err = sys.runOperation(ctx, func(ctx context.Context) error {
		id, err := sys.findStream(account, stream)
		if err != nil {
			return err
		}
		if total, _ := sys.listReplicas(id); total == 1 {
			return fmt.Errorf("stream %q has only one replica, so no other server can lead it", stream)
		}
		old, err := sys.awaitLeader(ctx, id)
		if err != nil {
			return err
		}
		// A transfer fails if no follower has caught up, so repeat it until the leader has changed.
		var requested time.Time
		return poll(ctx, func() (err error) {
			leader, err = sys.awaitLeader(ctx, id)
			if err != nil || leader != old {
				return err
			}
			if time.Since(requested) > time.Second {
				if err := old.Server().JetStreamStepdownStream(id.account, id.name); err != nil {
					return err
				}
				requested = time.Now()
			}
			return fmt.Errorf("server %s still leads stream %q", old.Name, stream)
		})
	})
	return leader, err
}
