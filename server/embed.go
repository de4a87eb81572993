package server

import (
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The types that a program uses to embed the server, by their names in nats-server's package.
type (
	// User is a user with a name and a password.
	User = conf.User
	// NkeyUser is a user with a key.
	NkeyUser = conf.NkeyUser
	// Permissions are what a user may publish and subscribe to.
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
	// RemoteGatewayOpts is another cluster.
	RemoteGatewayOpts = conf.RemoteGatewayOpts
	// LeafNodeOpts are the options of leafnodes.
	LeafNodeOpts = conf.LeafNodeOpts
	// RemoteLeafOpts is a hub to connect to.
	RemoteLeafOpts = conf.RemoteLeafOpts
	// WebsocketOpts are the options of the WebSocket listener.
	WebsocketOpts = conf.WebsocketOpts
	// JSLimitOpts are the limits of streams and consumers.
	JSLimitOpts = conf.JSLimitOpts
)

// The constants that programs use in their options, by nats-server's names.
const (
	VERSION      = Version
	DEFAULT_HOST = "0.0.0.0"
	DEFAULT_PORT = 4222
	RANDOM_PORT  = -1

	// JSApiStreamLeaderStepDownT is the subject that makes the leader of a stream step down; %s is the
	// stream's name.
	JSApiStreamLeaderStepDownT = "$JS.API.STREAM.LEADER.STEPDOWN.%s"
)

// SubjectsCollide reports whether a subject can match both arguments, which may have wildcards.
func SubjectsCollide(one, other string) bool { return subject.Overlaps(one, other) }

// NewAccount makes an account for the users of a program's options; it has to be
// in their Accounts as well.
func NewAccount(name string) *Account { return &Account{Name: name} }

// New is NewServer without its error: it returns nil for invalid options.
func New(opts *Options) *Server {
	s, err := NewServer(opts)
	if err != nil {
		return nil
	}
	return s
}

// Run starts a server and returns. Use WaitForShutdown to wait for its end.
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

// RoutesFromStr reads a list of route URLs with commas between them; what cannot
// be read is left out.
func RoutesFromStr(list string) []*url.URL {
	var urls []*url.URL
	for one := range strings.SplitSeq(list, ",") {
		if u, err := url.Parse(strings.TrimSpace(one)); err == nil && u.Host != "" {
			urls = append(urls, u)
		}
	}
	return urls
}
