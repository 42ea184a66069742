// SPDX-License-Identifier: Apache-2.0

package sender

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"regexp"
	"strings"
	"sync"
	"testing"
)

var envelopeSender = regexp.MustCompile(`^FROM:<[^<> ]+>( |$)`)

// mailServer follows RFC 5321 and RFC 4954. The local part of a recipient selects an error.
type mailServer struct {
	mechanisms string // that it offers; if set, it requires one
	startTLS   bool
	implicit   bool
	remote     bool // it has a loopback address that does not count as localhost

	tls      *tls.Config
	accepted chan string
	stalled  chan struct{}
	sawAuth  chan struct{}
}

func (s *mailServer) start(t *testing.T) (address string) {
	t.Helper()
	source := httptest.NewTLSServer(nil) // for its certificate
	source.Close()
	s.tls, s.accepted, s.stalled = &tls.Config{Certificates: source.TLS.Certificates}, make(chan string, 10), make(chan struct{})
	s.sawAuth = make(chan struct{}, 10)
	address = "127.0.0.1:0"
	if s.remote {
		address = "127.0.0.2:0"
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { listener.Close(); running.Wait() }) // also shows that the client has closed every connection
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { defer conn.Close(); s.serve(conn) })
		}
	})
	return listener.Addr().String()
}

func (s *mailServer) serve(conn net.Conn) {
	if s.implicit {
		conn = tls.Server(conn, s.tls)
	}
	c, authenticated, from, to := textproto.NewConn(conn), s.mechanisms == "", "", ""
	c.PrintfLine("220 ready")
	for line, err := c.ReadLine(); err == nil; line, err = c.ReadLine() {
		verb, argument, _ := strings.Cut(line, " ")
		reply := "250 ok"
		switch {
		case (verb == "EHLO" || verb == "HELO") && argument == "localhost" && s.remote: // as Google's relay does
			c.PrintfLine("421 4.7.0 Try again later, closing connection. (EHLO)")
			return
		case verb == "EHLO" && s.startTLS:
			reply = "250-hello\r\n250-STARTTLS\r\n250 AUTH " + s.mechanisms
		case verb == "EHLO":
			reply = "250-hello\r\n250 AUTH " + s.mechanisms
		case verb == "STARTTLS":
			c.PrintfLine("220 go ahead")
			c = textproto.NewConn(tls.Server(conn, s.tls))
			continue
		case verb == "AUTH":
			s.sawAuth <- struct{}{}
			reply = s.authenticate(c, argument)
			authenticated = reply[0] == '2'
		case verb == "QUIT":
			return // without a reply, which must not cause a second mail
		case !authenticated:
			reply = "530 authentication required"
		case verb == "MAIL" && from == "" && envelopeSender.MatchString(argument):
			from = argument
		case strings.HasPrefix(line, "RCPT TO:<left@"):
			reply = "550 no such user"
		case strings.HasPrefix(line, "RCPT TO:<greylisted@"):
			reply = "451 try again later"
		case strings.HasPrefix(line, "RCPT TO:<stalled@"):
			close(s.stalled)
			continue
		case verb == "RCPT" && from != "":
			to = argument
		case verb == "DATA" && to != "":
			c.PrintfLine("354 send")
			data, _ := c.ReadDotBytes()
			for line := range bytes.SplitSeq(data, []byte("\n")) {
				if len(line) > 998 || bytes.ContainsFunc(line, func(r rune) bool { return r > '~' }) || strings.Contains(to, "spam@") {
					reply = "554 rejected"
				}
			}
			if reply[0] == '2' {
				s.accepted <- string(data)
			}
		default:
			reply = "503 bad sequence of commands"
		}
		c.PrintfLine("%s", reply)
	}
}

func (s *mailServer) authenticate(c *textproto.Conn, argument string) string {
	mechanism, initial, _ := strings.Cut(argument, " ")
	if !strings.Contains(s.mechanisms, mechanism) {
		return "504 unrecognized authentication type"
	}
	credentials, _ := base64.StdEncoding.DecodeString(initial)
	if mechanism == "LOGIN" {
		for _, prompt := range []string{"VXNlcm5hbWU6", "UGFzc3dvcmQ6"} {
			c.PrintfLine("334 %s", prompt)
			line, _ := c.ReadLine()
			value, _ := base64.StdEncoding.DecodeString(line)
			credentials = append(append(credentials, 0), value...)
		}
	}
	if got := string(credentials); got != "\x00user\x00"+secret && got != "user=user\x01auth=Bearer "+secret+"\x01\x01" {
		return "535 invalid credentials"
	}
	return "235 ok"
}

func TestMailKeepsLongLinesAndHeaders(t *testing.T) {
	server := &mailServer{}
	m := newMessage("rejected row: " + strings.Repeat("0", 1486) + "\n.\nGrüße <b>@all</b>")
	m.Title = "title\nBcc: x"
	if err := send(t, nil, "smtp://"+server.start(t)+"/?from=d@example.com&fromName=Drover&to=ops+cron@example.com", m); err != nil {
		t.Fatal(err)
	}
	got, err := mail.ReadMessage(strings.NewReader(<-server.accepted))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"Subject": "title Bcc: x", "Bcc": "", "From": `"Drover" <d@example.com>`, "To": "<ops+cron@example.com>", "Message-Id": "<id1@example.com>",
		"Content-Type": "text/plain; charset=UTF-8", "Auto-Submitted": "auto-generated",
	} {
		if value := got.Header.Get(name); value != want {
			t.Errorf("%s is %q, want %q", name, value, want)
		}
	}
	if body, _ := io.ReadAll(quotedprintable.NewReader(got.Body)); !strings.Contains(string(body), m.Log) {
		t.Errorf("the body lacks the log:\n%s", body)
	}
}

func TestMailSenderMayHaveADisplayName(t *testing.T) {
	for options, want := range map[string]mail.Address{
		"from=Drover <d@example.com>":                      {Name: "Drover", Address: "d@example.com"},
		"fromAddress=Drover+Alerts+%3Cd+x@example.com%3E":  {Name: "Drover Alerts", Address: "d+x@example.com"},
		"from=%22Ops,%20Berlin%22%20<d@example.com>":       {Name: "Ops, Berlin", Address: "d@example.com"},
		"from=Büro, Köln<d@example.com>":                   {Name: "Büro, Köln", Address: "d@example.com"},
		"from=<d@example.com>":                             {Address: "d@example.com"},
		"from=Other <d@example.com>&fromname=Drover":       {Name: "Drover", Address: "d@example.com"},
		"from=d@example.com&fromname=The+%22night%22+crew": {Name: `The "night" crew`, Address: "d@example.com"},
		"from=A%0D%0ABcc:+x <d@example.com>":               {Name: "A Bcc: x", Address: "d@example.com"},
	} {
		t.Run(options, func(t *testing.T) {
			server := &mailServer{}
			if err := send(t, nil, "smtp://"+server.start(t)+"/?to=Ops <ops@example.com>&"+options, newMessage("")); err != nil {
				t.Fatal(err)
			}
			sent, err := mail.ReadMessage(strings.NewReader(<-server.accepted))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := mail.ParseAddress(sent.Header.Get("From")); err != nil || *got != want {
				t.Errorf("From is %q, want %v", sent.Header.Get("From"), want)
			}
		})
	}
}

func TestCredentialsReachAnotherHostOnlyOverTLS(t *testing.T) {
	for _, mechanism := range []string{"plain", "login", "oauth2"} {
		for transport, server := range map[string]*mailServer{
			"encryption=none": {}, "starttls=no": {startTLS: true}, "starttls=yes": {startTLS: true}, "encryption=implicittls": {implicit: true},
		} {
			t.Run(mechanism+" with "+transport, func(t *testing.T) {
				server.mechanisms, server.remote = "PLAIN LOGIN XOAUTH2", true
				options := "from=d@example.com&to=a@x&skiptlsverify=yes&auth=" + mechanism + "&" + transport
				err := send(t, nil, "smtp://user:"+secret+"@"+server.start(t)+"/?"+options, newMessage(""))
				encrypted := transport == "starttls=yes" || server.implicit
				rejection, _ := errors.AsType[*Error](err)
				if sent := len(server.sawAuth) > 0; sent != encrypted || (err == nil) != encrypted || err != nil && rejection.Reason != "no TLS" {
					t.Errorf("credentials sent: %t; error %v", sent, err)
				}
			})
		}
	}
}

func TestHelloNameIsFullyQualified(t *testing.T) {
	for name, tc := range map[string]struct{ option, hostname, from, want string }{
		"a pod takes the sender's domain":  {"", "drover-controller-x2b", "d@Example.com", "example.com"},
		"a qualified host name is used":    {"", "batch.example.org", "d@example.com", "batch.example.org"},
		"a placeholder is not a host name": {"", "localhost.localdomain", "d@example.com", "example.com"},
		"a local sender has no domain":     {"", "batch", "root", "batch"},
		"auto is the host name":            {"auto", "batch", "d@example.com", "batch"},
		"the option wins":                  {"localhost", "batch.example.org", "d@example.com", "localhost"},
	} {
		if got := helloName(tc.option, tc.hostname, tc.from); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestMailResults(t *testing.T) {
	const login = "user:" + secret + "@"
	for name, tc := range map[string]struct {
		server        mailServer
		user, options string
		reason        string
		permanent     bool
	}{
		"a local recipient":           {options: "to=root"},
		"PLAIN":                       {server: mailServer{mechanisms: "LOGIN PLAIN"}, user: login, options: "to=a@x"},
		"only LOGIN":                  {server: mailServer{mechanisms: "LOGIN"}, user: login, options: "to=a@x"},
		"OAuth":                       {server: mailServer{mechanisms: "XOAUTH2"}, user: login, options: "to=a@x&auth=OAuth2"},
		"STARTTLS":                    {server: mailServer{mechanisms: "LOGIN", startTLS: true}, user: login, options: "to=a@x&skiptlsverify=yes&requirestarttls=yes"},
		"implicit TLS":                {server: mailServer{implicit: true}, options: "to=a@x&encryption=ImplicitTLS&skiptlsverify=yes"},
		"an untrusted certificate":    {server: mailServer{startTLS: true}, options: "to=a@x", reason: "certificate not trusted"},
		"required STARTTLS is absent": {options: "to=a@x&requirestarttls=yes", reason: "no STARTTLS"},
		"a wrong password":            {server: mailServer{mechanisms: "PLAIN"}, user: "user:x@", options: "to=a@x", reason: "SMTP 535", permanent: true},
		"an unknown recipient":        {options: "to=left@x", reason: "SMTP 550", permanent: true},
		"an address with a space":     {options: "to=on call@x,a@x", reason: "invalid mail address", permanent: true},
		"greylisting":                 {options: "to=greylisted@x", reason: "SMTP 451"},
		"rejected content":            {options: "to=spam@x", reason: "SMTP 554", permanent: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, _ := errors.AsType[*Error](send(t, nil, "smtp://"+tc.user+tc.server.start(t)+"/?from=d@x&"+tc.options, newMessage("")))
			if got == nil {
				got = &Error{}
			}
			if got.Reason != tc.reason || got.Permanent != tc.permanent || (len(tc.server.accepted) == 1) != (tc.reason == "") {
				t.Errorf("%d mails, error %#v", len(tc.server.accepted), got)
			}
		})
	}
}

func TestAbandonedMailIsNotSentLater(t *testing.T) {
	server := &mailServer{}
	s := parse(t, "smtp://"+server.start(t)+"/?from=d@x&to=stalled@x")
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-server.stalled; cancel() }()
	if err, _ := errors.AsType[*Error](s.Send(ctx, nil, "stalled@x", newMessage(""))); err == nil || err.Permanent {
		t.Errorf("error %#v", err)
	}
}
