package main

import (
	"cmp"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/ui/livepage"
	"github.com/midge-nats/midge/server"
)

// addLivePage registers the live page, the web UI at /ui/, on the monitoring port of srv. Call it before srv starts.
func addLivePage(srv *server.Server, o *conf.Options) {
	source := func(receive func(page string, response []byte)) (livepage.MonitorPoller, error) {
		return srv.NewSurvey(receive)
	}
	system := livepage.System{StartSurvey: source, Watch: srv.WatchTraces, WatchSamples: srv.FollowSamples, Trace: pageTracer{srv}.trace}
	for path, h := range livepage.Handlers(cmp.Or(o.HTTPHost, o.Host), system) {
		srv.HandleHTTP(path, h)
	}
}
