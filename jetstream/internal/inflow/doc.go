// Package inflow tells a silent sender from one whose messages are still crossing a thin link.
//
// One large message, or the traffic before it, may take longer than any fixed timeout. So a receiver whose timeout has
// passed goes on waiting for as long as the sender's connection delivers bytes that were sent before then.
package inflow
