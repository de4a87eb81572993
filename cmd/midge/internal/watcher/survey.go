package watcher

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go"
)

// surveyGap is how long a survey waits for each further server.
const surveyGap = 300 * time.Millisecond

// survey sends a request to all servers, and passes the name and the data of each one that responds to add, until that returns
// false. timeout is for the first response. It reports whether there was one.
func survey[T any](nc *nats.Conn, subject string, request any, timeout time.Duration, add func(server string, data *T) (wantsMore bool)) (isAnswered bool) {
	body, err := json.Marshal(request)
	if err != nil {
		return false
	}
	responses, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return false
	}
	defer func() { _ = responses.Unsubscribe() }() // fails only if the connection is closed
	// After the flush, a violation of the permissions is known, and need not be waited out.
	if nc.PublishRequest(subject, responses.Subject, body) != nil || nc.FlushTimeout(timeout) != nil || nc.LastError() != nil {
		return false
	}
	for range maxWatchServers {
		m, err := responses.NextMsg(timeout)
		if err != nil {
			break
		}
		var r struct {
			Server struct{ Name string }
			Data   *T
		}
		if timeout = surveyGap; json.Unmarshal(m.Data, &r) != nil || r.Data == nil {
			continue
		}
		if isAnswered = true; !add(r.Server.Name, r.Data) {
			break
		}
	}
	return isAnswered
}

// IgnoreErrors keeps a connection for surveys from printing its asynchronous errors.
func IgnoreErrors() nats.Option {
	return nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
}
