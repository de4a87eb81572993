package main

import (
	"cmp"
	"path"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
	"github.com/midge-nats/midge/server"
)

// addLivePage registers the live page, the web UI at /ui/, on the monitoring port of srv. Call it before srv starts.
func addLivePage(srv *server.Server, o *conf.Options) {
	source := func(receive func(page string, response []byte)) (livepage.MonitorPoller, error) {
		return srv.NewSurvey(receive)
	}
	system := livepage.System{
		StartSurvey: source, Watch: srv.WatchTraces, WatchSamples: srv.FollowSamples, IsErased: srv.IsErased,
		Trace: pageClient{srv}.trace, Find: pageClient{srv}.find, Flows: srv.Flows,
	}
	for pattern, h := range livepage.Handlers(cmp.Or(o.HTTPHost, o.Host), system) {
		srv.HandleHTTP(pattern, h)
	}
}

// logLivePage logs the address of the live page, if srv has a monitoring port. Call it after srv has started.
func logLivePage(srv *server.Server, o *conf.Options) {
	if ports := srv.PortsInfo(time.Second); ports != nil && len(ports.Monitoring) > 0 {
		srv.Noticef("The live page is at %s%s/", ports.Monitoring[0], path.Join("/", o.HTTPBasePath, "ui"))
	}
}
