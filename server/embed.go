package server

import (
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The types that a program uses to embed the server. They have the same names as in nats-server's server package.
type (
	// User is a user with a name and a password.
	User = conf.User
	// NkeyUser is a user that authenticates with an nkey.
	NkeyUser = conf.NkeyUser
	// Permissions define the subjects that a user may publish and subscribe to.
	Permissions = conf.Permissions
	// SubjectPermission lists subjects that are allowed and denied.
	SubjectPermission = conf.SubjectPermission
	// ResponsePermission allows responses to received messages.
	ResponsePermission = conf.ResponsePermission
	// Account is a namespace of subjects with its own users.
	Account = conf.Account
	// ClusterOpts are the options of routes.
	ClusterOpts = conf.ClusterOpts
	// GatewayOpts are the options of gateways.
	GatewayOpts = conf.GatewayOpts
	// RemoteGatewayOpts configure the gateway connection to another cluster.
	RemoteGatewayOpts = conf.RemoteGatewayOpts
	// LeafNodeOpts are the options of leafnodes.
	LeafNodeOpts = conf.LeafNodeOpts
	// RemoteLeafOpts configure the leafnode connection to a hub.
	RemoteLeafOpts = conf.RemoteLeafOpts
	// WebsocketOpts are the options of the WebSocket listener.
	WebsocketOpts = conf.WebsocketOpts
	// JSLimitOpts are the limits of streams and consumers.
	JSLimitOpts = conf.JSLimitOpts
)

// The constants that programs use in their options. They have the same names as in nats-server.
const (
	VERSION      = Version
	DEFAULT_HOST = "0.0.0.0"
	DEFAULT_PORT = 4222
	RANDOM_PORT  = -1

	DEFAULT_GLOBAL_ACCOUNT = "$G"
	DEFAULT_SYSTEM_ACCOUNT = "$SYS"

	// JSApiStreamLeaderStepDownT is the subject that makes the leader of a stream step down; %s is the
	// stream's name.
	JSApiStreamLeaderStepDownT = "$JS.API.STREAM.LEADER.STEPDOWN.%s"
)

// SubjectsCollide reports whether some subject matches both arguments, which may contain wildcards.
func SubjectsCollide(one, other string) bool { return subject.Overlaps(one, other) }

// NewAccount returns an account that can be assigned to users in Options. The account must also be added to
// Options.Accounts.
func NewAccount(name string) *Account { return &Account{Name: name} }

// New is like NewServer, but returns nil instead of an error if the options are invalid.
func New(opts *Options) *Server {
	s, err := NewServer(opts)
	if err != nil {
		return nil
	}
	return s
}

// Run starts a server and returns. Use WaitForShutdown to wait until the server stops.
func Run(s *Server) error {
	s.Start()
	return nil
}

// PrintAndDie writes msg to standard error and exits with status 1.
func PrintAndDie(msg string) {
	fmt.Fprintln(os.Stderr, msg)
	os.Exit(1)
}

// ProcessConfigFile reads a configuration file. It ignores warnings.
func ProcessConfigFile(file string) (*Options, error) {
	opts, _, err := conf.Load(file)
	return opts, err
}

// RoutesFromStr parses a comma-separated list of route URLs. Invalid entries are skipped.
func RoutesFromStr(list string) []*url.URL {
	var urls []*url.URL
	for one := range strings.SplitSeq(list, ",") {
		if u, err := url.Parse(strings.TrimSpace(one)); err == nil && u.Host != "" {
			urls = append(urls, u)
		}
	}
	return urls
}
