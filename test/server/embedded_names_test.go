package server_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// The names that programs use, as they use them: this file has to compile. The order is
// that of test/spec/embedded.md.

var (
	_ func(*server.Options) (*server.Server, error)                                           = server.NewServer
	_ func(string) (*server.Options, error)                                                   = server.ProcessConfigFile
	_ func(*server.TLSConfigOpts) (*tls.Config, error)                                        = server.GenTLSConfig
	_ func(string) *server.Account                                                            = server.NewAccount
	_ func(*server.Options) *server.Server                                                    = server.New
	_ func(*server.Server) error                                                              = server.Run
	_ func(string) []*url.URL                                                                 = server.RoutesFromStr
	_ func(string)                                                                            = server.PrintAndDie
	_ func(server.Command, string) error                                                      = server.ProcessSignal
	_ func(string, string) bool                                                               = server.SubjectsCollide
	_ string                                                                                  = server.VERSION
	_ int                                                                                     = server.RANDOM_PORT
	_ server.AccountResolver                                                                  = &server.DirAccResolver{}
	_ func(string, int64, time.Duration, server.DeleteTokens) (*server.DirAccResolver, error) = server.NewDirAccResolver
	_ server.AccountResolver                                                                  = &server.MemAccResolver{}
	_ func(*server.Options) *server.Server                                                    = test.RunServer
	_ server.Options                                                                          = test.DefaultTestOptions
	_ func() *server.Server                                                                   = test.RunRandClientPortServer
	_ func() *server.Server                                                                   = test.RunDefaultServer
	_ func(string) (*server.Server, *server.Options)                                          = test.RunServerWithConfig
	_ func(string) *server.Options                                                            = test.LoadConfig
	_ func(*server.Options, func(*server.Server)) *server.Server                              = test.RunServerCallback

	_ func(string, func(*server.Options), func(*server.Server)) (*server.Server, *server.Options) = test.RunServerWithConfigOverrides
)

// serverMethods are what programs call of a server.
type serverMethods interface {
	Shutdown()
	Start()
	ReadyForConnections(time.Duration) bool
	WaitForShutdown()
	ClientURL() string
	Addr() net.Addr
	InProcessConn() (net.Conn, error)
	ConfigureLogger()
	SetLogger(log server.Logger, debug, trace bool)
	JetStreamConfig() *server.JetStreamConfig
	Running() bool
	StoreDir() string
	ClusterAddr() *net.TCPAddr
	SetLoggerV2(log server.Logger, debug, trace, sysTrace bool)
	Name() string
	ID() string
	EnableJetStream(*server.JetStreamConfig) error
	JetStreamIsLeader() bool
	NumClients() int
	NumRoutes() int
	NumLeafNodes() int
	DisableJetStream() error
	LookupAccount(string) (*server.Account, error)
	Reload() error
	Varz(*server.VarzOptions) (*server.Varz, error)
	Connz(*server.ConnzOptions) (*server.Connz, error)
	Jsz(*server.JSzOptions) (*server.JSInfo, error)
	Subsz(*server.SubszOptions) (*server.Subsz, error)
	Routez(*server.RoutezOptions) (*server.Routez, error)
	Gatewayz(*server.GatewayzOptions) (*server.Gatewayz, error)
	Leafz(*server.LeafzOptions) (*server.Leafz, error)
	Accountz(*server.AccountzOptions) (*server.Accountz, error)
	Healthz(*server.HealthzOptions) *server.HealthStatus
	HTTPHandler() http.Handler
	MonitorAddr() *net.TCPAddr
	ReloadOptions(*server.Options) error
	SystemAccount() *server.Account
	WebsocketURL() string
}

var _ serverMethods = (*server.Server)(nil)

// accountMethods are what programs call of an account.
type accountMethods interface {
	EnableJetStream(map[string]server.JetStreamAccountLimits, chan<- func()) error
	AddStreamExport(string, []*server.Account) error
	AddServiceExport(string, []*server.Account) error
	AddStreamImport(from *server.Account, subject, prefix string) error
	AddServiceImport(to *server.Account, local, subject string) error
}

var _ accountMethods = (*server.Account)(nil)

// optionsMethods are what programs call of options.
type optionsMethods interface {
	ProcessConfigFile(string) error
	Clone() *server.Options
}

var _ optionsMethods = (*server.Options)(nil)

// Every field of the options that programs set.
var _ = server.Options{
	Port: server.RANDOM_PORT, JetStream: true, Host: server.DEFAULT_HOST, StoreDir: "", NoSigs: true, NoLog: true,
	ServerName: "", Debug: true, Trace: true, Logtime: true, LogFile: "",
	Cluster: server.ClusterOpts{
		Name: "", Host: "", Port: 0, Username: "", Password: "", NoAdvertise: true, ListenStr: "",
	},
	HTTPPort: 0, HTTPHost: "", Routes: []*url.URL{}, MaxPayload: int32(0), TLSConfig: &tls.Config{}, TLS: true, TLSCert: "", TLSKey: "",
	Users:    []*server.User{{Username: "", Password: "", Account: &server.Account{}, Permissions: &server.Permissions{}}},
	Username: "", Password: "", Accounts: []*server.Account{}, SystemAccount: "", TLSTimeout: float64(0), Authorization: "",
	DontListen: true, JetStreamMaxMemory: int64(0), JetStreamMaxStore: int64(0),
	LeafNode:        server.LeafNodeOpts{Host: "", Port: 0, Remotes: []*server.RemoteLeafOpts{{URLs: []*url.URL{}, Credentials: ""}}},
	JetStreamDomain: "", MaxConn: 0, MaxControlLine: int32(0), WriteDeadline: time.Second,
	Websocket:       server.WebsocketOpts{Host: "", Port: 0, NoTLS: true, TLSConfig: &tls.Config{}},
	Gateway:         server.GatewayOpts{Name: "", Host: "", Port: 0, Gateways: []*server.RemoteGatewayOpts{}},
	AccountResolver: &server.MemAccResolver{}, TrustedOperators: []*jwt.OperatorClaims{}, DisableShortFirstPing: true, MaxPending: int64(0),
}

// The types that tools use for requests to servers and their responses.
var (
	_ = server.Varz{Connections: 0, InMsgs: 0, OutMsgs: 0, InBytes: 0, OutBytes: 0, SlowConsumers: 0, Mem: 0, CPU: 0}
	_ = server.Connz{NumConns: 0, Conns: []*server.ConnInfo{{Cid: 0, Name: "", NumSubs: 0, InMsgs: 0, OutMsgs: 0, Subs: []string{}}}}
	_ = server.JSInfo{
		Streams: 0, Consumers: 0, Messages: 0, Bytes: 0, Config: server.JetStreamConfig{}, Meta: &server.MetaClusterInfo{},
		AccountDetails: []*server.AccountDetail{},
	}
	_ = []any{
		server.StreamDetail{}, server.HealthStatus{}, server.Gatewayz{}, server.Routez{}, server.Leafz{}, server.Subsz{}, server.ServerInfo{},
		server.HealthzOptions{}, server.GatewayzOptions{}, server.RoutezOptions{}, server.LeafzOptions{}, server.SubszOptions{},
		server.VarzEventOptions{}, server.ConnzEventOptions{}, server.JszEventOptions{}, server.HealthzEventOptions{}, server.GatewayzEventOptions{},
		server.RoutezEventOptions{}, server.LeafzEventOptions{}, server.SubszEventOptions{}, server.AccountzEventOptions{},
		server.ServerAPIVarzResponse{}, server.ServerAPIConnzResponse{}, server.ServerAPIJszResponse{}, server.ServerAPIHealthzResponse{},
		server.ServerAPIGatewayzResponse{}, server.ServerAPIRoutezResponse{}, server.ServerAPILeafzResponse{}, server.ServerAPISubszResponse{},
	}
)
