// Package monitor builds the pages of the HTTP monitoring endpoint (/varz, /connz and so on). The system account's
// services respond with the same pages. The package also keeps the list of closed connections.
//
// The package reads snapshots of the server's state and never changes that state. All JSON that the endpoint serves is
// produced here.
package monitor
