package conformance

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	apiPrefix = "$JS.API"

	// errCodeUnavailable is "JetStream system temporarily unavailable".
	errCodeUnavailable = 10008

	// retryInterval is how long a request that may be repeated waits for its
	// response. A group without a leader does not respond.
	retryInterval = time.Second
)

// jsSpec is a request to the JetStream API.
type jsSpec struct {
	Conn   string          `json:"conn"`
	API    string          `json:"api"`
	Prefix string          `json:"prefix"`
	Body   json.RawMessage `json:"body"`
	Pick   []string        `json:"pick"`
}

// errorPaths are the JSON paths of the error fields, which are compared in every API response.
var errorPaths = []string{"error.code", "error.err_code", "error.description"}

// requestJetStream sends a JetStream API request, and returns the selected fields of the response. A request with side
// effects is retried only if it had no responders, or if the step has an "until" condition.
func (r *scenarioRun) requestJetStream(spec jsSpec, until condition, onlyReads bool) any {
	c := r.conn(spec.Conn)
	subject, body := r.expandTemplate(cmp.Or(spec.Prefix, apiPrefix)+"."+spec.API), r.expandTemplate(string(spec.Body))
	limit := waitTimeout
	if onlyReads {
		limit = retryInterval
	} else if len(until) > 0 {
		limit = 5 * retryInterval
	}
	return selectPaths(r.awaitCondition(until, func() (any, error) {
		data, err := r.requestPayload(c, subject, body, limit)
		if err != nil {
			return nil, err
		}
		response, err := decode(data)
		return r.normalizer.replaceServersWithRoles(response), err
	}), slices.Concat(errorPaths, spec.Pick))
}

// requestPayload returns the payload of the first response to a request. The response is not part of the step's
// outcome.
func (r *scenarioRun) requestPayload(c *client, subject, body string, limit time.Duration) ([]byte, error) {
	responses := make(chan *message, 1)
	reply := r.newReplySubject()
	sid := c.subscribe(reply, "", 0, func(m *message) {
		select {
		case responses <- m:
		default:
		}
	})
	defer c.unsubscribe(sid)
	c.send(publishOp(subject, reply, "", body))
	select {
	case m := <-responses:
		if strings.HasPrefix(m.status, "503") {
			return nil, fmt.Errorf("no responders for %s", subject)
		}
		return m.data, nil
	case <-time.After(limit):
		return nil, fmt.Errorf("no response to %s", subject)
	}
}

func (r *scenarioRun) awaitJetStream(c *client) {
	r.requestJetStream(jsSpec{Conn: c.spec.ID, API: "INFO"}, condition{"error": json.RawMessage("null")}, true)
}

// leaderSpec describes a step that waits for a leader, and then assigns role names to the servers. Scenarios refer to
// roles because they cannot know which server will lead.
type leaderSpec struct {
	Conn     string   `json:"conn"`
	Of       string   `json:"of"`
	Replicas int      `json:"replicas"`
	Not      string   `json:"not"`
	As       string   `json:"as"`
	Others   []string `json:"others"`
}

// groupInfo is the "cluster" of a stream or consumer, or the "meta_cluster" of /jsz.
type groupInfo struct {
	Leader   string          `json:"leader"`
	Desired  json.RawMessage `json:"desired"` // present while replicas are being added or moved
	Replicas []replicaInfo   `json:"replicas"`
}

type replicaInfo struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	Offline bool   `json:"offline"`
	Lag     uint64 `json:"lag"`
}

func (r *scenarioRun) awaitLeader(spec leaderSpec) {
	not := ""
	if spec.Not != "" {
		not = r.server(spec.Not).name
	}
	var group groupInfo
	r.await(func() (err error) {
		group, err = r.fetchGroupInfo(spec)
		if err != nil {
			return err
		}
		return group.checkReady(spec.Replicas, not)
	})
	r.assignRoles(spec, group)
}

func (r *scenarioRun) fetchGroupInfo(spec leaderSpec) (groupInfo, error) {
	if spec.Of == "meta" {
		return r.metaGroup(), nil
	}
	api := ".STREAM.INFO." + spec.Of
	if stream, consumer, ok := strings.Cut(spec.Of, " "); ok {
		api = ".CONSUMER.INFO." + stream + "." + consumer
	}
	var response struct{ Cluster groupInfo }
	data, err := r.requestPayload(r.conn(spec.Conn), apiPrefix+api, "", retryInterval)
	if err == nil {
		err = json.Unmarshal(data, &response)
	}
	return response.Cluster, err
}

// metaGroup returns the state of the meta group. It asks the meta leader, because only the leader knows the followers'
// progress.
func (r *scenarioRun) metaGroup() groupInfo {
	for name, s := range r.servers {
		var jsz struct {
			Meta groupInfo `json:"meta_cluster"`
		}
		if s.running() && s.getPage("/jsz", &jsz) == nil && jsz.Meta.Leader == name {
			return jsz.Meta
		}
	}
	return groupInfo{}
}

// checkReady returns an error unless the group has a leader and the given number of current followers. The parameter
// "not" names a server that must no longer be the leader.
func (g groupInfo) checkReady(followers int, not string) error {
	current := 0
	for _, replica := range g.Replicas {
		if replica.Current && !replica.Offline && replica.Lag == 0 {
			current++
		}
	}
	switch {
	case g.Leader == "":
		return errors.New("there is no leader")
	case g.Leader == not:
		return fmt.Errorf("the leader is still %s", not)
	case g.Desired != nil:
		return errors.New("replicas are still being moved")
	case current < followers:
		return fmt.Errorf("%d of %d followers are up to date", current, followers)
	}
	return nil
}

// assignRoles assigns the role names in spec.Others to servers. Running servers come first, then those with a replica;
// ties are broken by name.
func (r *scenarioRun) assignRoles(spec leaderSpec, group groupInfo) {
	rank := func(name string) int {
		switch {
		case !r.servers[name].running():
			return 2
		case !slices.ContainsFunc(group.Replicas, func(replica replicaInfo) bool { return replica.Name == name }):
			return 1
		}
		return 0
	}
	others := slices.DeleteFunc(sortedKeys(r.servers), func(name string) bool { return name == group.Leader })
	slices.SortStableFunc(others, func(a, b string) int { return rank(a) - rank(b) })
	if spec.As != "" {
		r.assignRole(spec.As, r.server(group.Leader).name)
	}
	for i := range min(len(spec.Others), len(others)) {
		r.assignRole(spec.Others[i], others[i])
	}
}

func (r *scenarioRun) assignRole(role, server string) {
	r.normalizer.assignRole(role, server)
	r.variables[role] = r.variables[server]
}
