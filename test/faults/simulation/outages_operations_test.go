package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/test/faults/outages"
)

const (
	// sigtermLimit is how long docker stop waits.
	sigtermLimit = 10 * time.Second

	lameDuckGracePeriod = time.Second
	lameDuckDuration    = 4 * time.Second // less than a file may set
)

// operation is something that an operator or a fault does to a cluster.
type operation struct {
	name       string
	kind       outages.Kind
	needsSpare bool // a fourth server in the cluster
	run        func(*maintenance) error
}

var operations = []operation{
	{name: "reload", run: (*maintenance).reload},
	{name: "step-down", run: (*maintenance).stepDown},
	{name: "scale", run: (*maintenance).scale},
	{name: "move", needsSpare: true, run: (*maintenance).moveLeaders},
	{name: "move-unreplicated", run: (*maintenance).moveUnreplicated},
	{name: "lame-duck", run: (*maintenance).restartInLameDuckMode},
	{name: "sigterm", run: restartEach(sigtermLimit, func(p *process) { p.server.DrainAndShutdown() })},
	{name: "kill", kind: outages.Kill, run: restartEach(0, func(*process) {})},
}

// reload changes an option on each server.
func (m *maintenance) reload() error {
	for _, machine := range m.machines {
		p := machine.process.Load()
		o := p.options(p.Host)
		o.MaxConn = 1000
		if err := p.server.ReloadOptions(o); err != nil {
			return err
		}
	}
	return nil
}

// chooseLameDuckDuration leaves the last client time to reconnect, as any duration does that a file may set.
func (p *plan) chooseLameDuckDuration() time.Duration {
	if p.hasSlowClients {
		return conf.MinLameDuckDuration
	}
	return lameDuckDuration
}

func (m *maintenance) restartInLameDuckMode() error {
	return restartEach(m.plan.chooseLameDuckDuration(), func(p *process) { p.server.LameDuckShutdown() })(m)
}

// restartEach restarts one server of the cluster after the other, and waits for the health checks between, as
// Kubernetes does.
func restartEach(limit time.Duration, stop func(*process)) func(*maintenance) error {
	return func(m *maintenance) error {
		for _, i := range m.random.Perm(outages.Servers) {
			p, began := m.machines[i].process.Load(), time.Now()
			m.story.note("%s is stopped", p.name)
			stop(p)
			if took := time.Since(began); took > limit {
				return fmt.Errorf("%s took %v to stop", p.name, took)
			}
			p.die("now", nil)
			m.pause()
			m.story.note("%s starts", p.name)
			p.newProcess(p.diskLeft).start()
			m.awaitHealth()
			m.pause()
		}
		return nil
	}
}

// administer calls f with a connection to the applications' account and one to the system account.
func (m *maintenance) administer(what string, f func(app, sys *nats.Conn) error) error {
	first := m.random.IntN(outages.Servers)
	app, err := m.connect(m.machines[first:first+1], m.logins.app, &dialer{})
	if err != nil {
		return err
	}
	defer app.Close()
	sys, err := m.connect(m.machines[first:first+1], m.logins.sys, &dialer{})
	if err != nil {
		return err
	}
	defer sys.Close()
	m.story.note("%s, through %s", what, m.machines[first].name)
	defer m.pause()
	return f(app, sys)
}

func (m *maintenance) stepDown() error {
	for range 2 {
		err := m.administer("the leaders step down", func(app, sys *nats.Conn) error {
			for _, stream := range m.listDeviceStreams() {
				if err := outages.Ask(app, "$JS.API.STREAM.LEADER.STEPDOWN."+stream, nil); err != nil {
					return err
				}
			}
			return outages.StepDown(app, sys)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *maintenance) scale() error { return errors.Join(m.scaleTo(1), m.scaleTo(outages.Servers)) }

func (m *maintenance) scaleTo(replicas int) error {
	return m.administer(fmt.Sprint("the streams are scaled to ", replicas), func(app, _ *nats.Conn) error {
		streams := m.listStreams()
		if err := outages.Update(app, streams, func(c *jetstream.StreamConfig) { c.Replicas = replicas }); err != nil {
			return err
		}
		for _, stream := range streams {
			m.awaitReplicas(app, stream, "")
		}
		return nil
	})
}

// moveLeaders moves each stream away from the server that leads it.
func (m *maintenance) moveLeaders() error {
	return m.administer("the streams are moved", func(app, sys *nats.Conn) error {
		left := map[string]string{}
		for _, stream := range m.listStreams() {
			left[stream] = m.awaitReplicas(app, stream, "")
			err := outages.Ask(sys, "$JS.API.ACCOUNT.STREAM.MOVE."+m.logins.account+"."+stream, fmt.Appendf(nil, `{"server":%q}`, left[stream]))
			if err != nil {
				return err
			}
		}
		for stream, server := range left {
			m.awaitReplicas(app, stream, server)
		}
		return nil
	})
}

func (m *maintenance) moveUnreplicated() error { return errors.Join(m.scaleTo(1), m.moveLeaders()) }

func (m *maintenance) listStreams() []string {
	return slices.Concat(outages.Streams, m.listDeviceStreams())
}

// awaitReplicas waits until a stream has all its replicas, and none on the server that it leaves. It returns the
// leader. A replica need not be current, because a busy stream always has an entry under way.
func (m *maintenance) awaitReplicas(app *nats.Conn, stream, leaves string) (leader string) {
	isUnsettled := func(r *api.Replica) bool { return r.Pending || r.Offline || r.Name == leaves }
	m.retry(func() error {
		response, err := app.Request("$JS.API.STREAM.INFO."+stream, nil, requestTimeout)
		if err != nil {
			return err
		}
		var info struct {
			Config struct {
				Replicas int `json:"num_replicas"`
			}
			Cluster struct {
				Leader   string
				Replicas []*api.Replica
			}
		}
		if err := json.Unmarshal(response.Data, &info); err != nil {
			return err
		}
		leader = info.Cluster.Leader
		if leader == "" || leader == leaves || len(info.Cluster.Replicas)+1 != info.Config.Replicas || slices.ContainsFunc(info.Cluster.Replicas, isUnsettled) {
			return fmt.Errorf("stream %s has not settled on its servers: %s", stream, response.Data)
		}
		return nil
	})
	return leader
}
