package livepage

import (
	"net/url"
	"strings"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// Link leads to another view of the page.
type Link struct {
	Text    string `json:"text"`
	Address string `json:"address"` // as addressOf returns it
}

// addressOf returns what follows "#/" in the URL of the view with the given path. It is percent-encoded, so it holds
// names exactly, and needs no sanitizing.
func addressOf(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		parts[i] = url.PathEscape(part)
	}
	return strings.Join(parts, "/")
}

// searchLink returns a link that searches for an id, or nil if that is empty.
func searchLink(id string) *Link {
	if id == "" {
		return nil
	}
	return &Link{tracepage.SanitizeText(id), "search?q=" + url.QueryEscape(id)}
}

// consumerName identifies a consumer. Its fields are not sanitized.
type consumerName struct {
	account          string // in operator mode, the public key
	stream, consumer string
	system           string // see clusterOrServerName; empty matches any
}

// address returns the address of the consumer's view.
func (n consumerName) address() string {
	address := addressOf("consumers/" + n.account + "/" + n.stream + "/" + n.consumer)
	if n.system != "" {
		address += "?in=" + url.QueryEscape(n.system)
	}
	return address
}

// parseConsumerName parses ACCOUNT/STREAM/CONSUMER. Only the name of an account can have a slash.
func parseConsumerName(path, system string) (n consumerName, ok bool) {
	parts := strings.Split(path, "/")
	last := len(parts) - 1
	if last < 2 {
		return n, false
	}
	n = consumerName{strings.Join(parts[:last-1], "/"), parts[last-1], parts[last], system}
	return n, n.account != "" && n.stream != "" && n.consumer != ""
}
