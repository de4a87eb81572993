// Package monitor has the pages of the monitoring endpoint, which are also the responses of the system
// account's services, and the list of closed connections.
//
// It only reads snapshots. All JSON of the endpoint is here.
package monitor
