package main

// Workloads that measure how long applications stand still while an operator works on a cluster.

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/faults/outages"
)

// outagePrefix begins the name of each of these workloads.
const outagePrefix = "outage-"

// operatorPause is the time between the steps of an operation at scale 1.
const operatorPause = 3 * time.Second

// The count of these workloads is the number of activities.
var outageWorkloads = []workload{
	{outagePrefix + "reload", "standstill of applications: SIGHUP to each server",
		len(outages.Common), operatedCluster, outageWorkload(outages.Planned, (*operator).reload)},
	{outagePrefix + "step-down", "standstill of applications: each leader steps down twice",
		len(outages.Common), operatedCluster, outageWorkload(outages.Planned, (*operator).stepDown)},
	{outagePrefix + "scale", "standstill of applications: each stream goes to one replica and back",
		len(outages.Common), operatedCluster, outageWorkload(outages.Planned, (*operator).scale)},
	{outagePrefix + "lame-duck", "standstill of applications: rolling restart by lame duck mode",
		len(outages.Common), operatedCluster, outageWorkload(outages.Planned, restartEach(syscall.SIGUSR2))},
	{outagePrefix + "sigterm", "standstill of applications: rolling restart by SIGTERM",
		len(outages.Common), operatedCluster, outageWorkload(outages.Planned, restartEach(syscall.SIGTERM))},
	{outagePrefix + "kill", "standstill of applications: kill -9 of each server in turn",
		len(outages.Common), operatedCluster, outageWorkload(outages.Kill, restartEach(os.Kill))},
}

// operatedCluster is a cluster with a user of the system account, who may ask the meta leader to step down.
func operatedCluster(e *benchEnv) error {
	return e.addCluster(func(_ int, name string) string {
		return e.jetStreamConfig(name, syncPeriodically) + `
lame_duck_grace_period: "2s"
lame_duck_duration: "30s"
accounts { APP { jetstream: enabled, users: [{user: app, password: app}] }, $SYS { users: [{user: sys, password: sys}] } }
no_auth_user: app`
	})
}

// outageWorkload returns a workload that runs the first n activities through an operation. It has a metric for each
// activity.
func outageWorkload(kind outages.Kind, operate func(*operator) error) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		activities := outages.Activities[:min(n, len(outages.Activities))]
		apps, err := outages.Start(outages.Config{Connect: e.connectApplication, Activities: activities})
		if err != nil {
			return nil, err
		}
		defer apps.Close()
		o := &operator{benchEnv: e, pause: operatorPause * time.Duration(min(n, len(outages.Common))) / time.Duration(len(outages.Common))}
		results, err := apps.Measure(kind, func() error { return operate(o) })
		if err != nil {
			return nil, err
		}
		f := metricValues{missedAims: 0}
		for _, r := range results {
			f[metric(r.Activity+"-ms")] = milliseconds(r.Standstill)
			if !r.OK() {
				f[missedAims]++
			}
		}
		return f, nil
	}
}

// connectApplication returns a connection that knows all servers, begins with the given one, and has the library's
// defaults.
func (e *benchEnv) connectApplication(_ string, first int) (*nats.Conn, error) {
	var urls []string
	for i := range e.servers {
		urls = append(urls, "nats://"+e.servers[(first+i)%len(e.servers)].addr)
	}
	return nats.Connect(strings.Join(urls, ","), nats.DontRandomize())
}

// operator works on the servers of a round.
type operator struct {
	*benchEnv
	pause time.Duration // between the steps of an operation
}

func (o *operator) reload() error {
	for _, s := range o.servers {
		if err := s.process.Signal(syscall.SIGHUP); err != nil {
			return err
		}
	}
	return nil
}

func (o *operator) stepDown() error {
	app, err := o.connect("nats://" + o.entryServer.addr)
	if err != nil {
		return err
	}
	sys, err := o.connect("nats://sys:sys@" + o.entryServer.addr)
	if err != nil {
		return err
	}
	return repeat(2, func(int) error {
		if err := retry(o.ctx, o.pause, func() error { return outages.StepDown(app, sys) }); err != nil {
			return err
		}
		return o.idle(o.pause)
	})
}

func (o *operator) scale() error {
	app, err := o.connect("nats://" + o.entryServer.addr)
	if err != nil {
		return err
	}
	for _, replicas := range []int{1, len(o.servers)} {
		if err := outages.Scale(app, replicas); err != nil {
			return err
		}
		if err := o.idle(2 * o.pause); err != nil {
			return err
		}
	}
	return nil
}

// restartEach returns an operation that restarts one server after the other, and waits for the health checks between,
// as Kubernetes does.
func restartEach(stop os.Signal) func(*operator) error {
	return func(o *operator) error {
		return repeat(len(o.servers), func(i int) error { return o.restart(o.servers[i], stop) })
	}
}

func (o *operator) restart(s *server, stop os.Signal) error {
	if err := s.process.Signal(stop); err != nil {
		return err
	}
	select {
	case <-s.exited:
	case <-time.After(stallTimeout):
		return fmt.Errorf("server %s does not stop", s.name)
	}
	s.stop()
	if err := o.idle(o.pause); err != nil {
		return err
	}
	if err := s.start(o.ctx); err != nil {
		return err
	}
	for _, s := range o.servers {
		if err := retry(o.ctx, 50*time.Millisecond, func() error { return s.queryMonitor("/healthz", new(any)) }); err != nil {
			return err
		}
	}
	return o.idle(o.pause)
}
