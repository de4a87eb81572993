package watchclient

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/monitor/broadcast"
)

// surveyGap is how long a survey waits for each further server.
const surveyGap = 300 * time.Millisecond

// survey sends a request to all servers, and passes the name and the data of each one that responds to add, until that
// returns false. timeout is for the first response. It reports whether there was one.
func survey[T any](nc *nats.Conn, subject string, request any, timeout time.Duration, add func(server string, data *T) (wantsMore bool)) (isAnswered bool) {
	body, err := json.Marshal(request)
	if err != nil {
		return false
	}
	q := broadcast.Request{Subject: subject, Body: body, Wait: broadcast.UntilSilence(timeout, surveyGap), ChecksPermissions: true}
	numResponses := 0
	for data, err := range q.Gather(nc) {
		if err != nil {
			break
		}
		var r struct {
			Server struct{ Name string }
			Data   *T
		}
		if json.Unmarshal(data, &r) == nil && r.Data != nil {
			isAnswered = true
			if !add(r.Server.Name, r.Data) {
				break
			}
		}
		numResponses++
		if numResponses == maxWatchServers {
			break
		}
	}
	return isAnswered
}

// IgnoreErrors keeps a connection for surveys from printing its asynchronous errors.
func IgnoreErrors() nats.Option {
	return nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
}
