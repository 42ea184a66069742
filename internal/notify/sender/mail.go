// SPDX-License-Identifier: Apache-2.0

package sender

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"os"
	"slices"
	"strings"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"
	"k8s.io/apimachinery/pkg/util/validation"
)

// maxSubjectBytes keeps the header within the 998 bytes of RFC 5322, section 2.1.1.
const maxSubjectBytes = 500

const mailAddressRule = "must have the form ops@example.com or ops+tag@example.com, without spaces"

// mailer sends each recipient a mail on a connection of its own, so that no reply affects another recipient.
type mailer struct {
	host, port, hello         string
	user, password, mechanism string
	from, fromName            string
	tls                       *tls.Config
	implicitTLS, startTLS     bool
	requireTLS                bool
}

// email is smtp://user:password@host:port/?from=ADDRESS&to=ADDRESS,ADDRESS.
func email(a *address) *Service {
	a.plainTextOnly("usehtml")
	a.accept("subject", "title", "timeout")
	name, from := splitMailbox(a.verbatim("from", "fromaddress"))
	s := &mailer{
		host: a.Hostname(), port: cmp.Or(a.Port(), "25"), user: a.user, password: a.password,
		mechanism: a.choice("auth", "unknown", "none", "plain", "login", "crammd5", "oauth2"),
		from:      from, fromName: cmp.Or(a.option("fromname"), name),
		tls:      &tls.Config{ServerName: a.Hostname(), InsecureSkipVerify: a.flag(false, "skiptlsverify")},
		startTLS: a.flag(true, "starttls", "usestarttls"), requireTLS: a.flag(false, "requirestarttls"),
	}
	encryption := a.choice("encryption", "auto", "none", "explicittls", "implicittls")
	s.implicitTLS = encryption == "implicittls" || encryption == "auto" && s.port == "465"
	hostname, _ := os.Hostname() // "" is handled
	s.hello = helloName(a.option("clienthost"), hostname, from)
	to := splitList(a.verbatim("to", "toaddresses"), ",")
	for i := range to {
		_, to[i] = splitMailbox(to[i])
	}
	a.require(s.from != "", "add the option from=ADDRESS (or fromAddress)")
	a.require(len(to) > 0, "add the option to=ADDRESS (or toAddresses)")
	a.require(s.from == "" || isMailAddress(s.from), "option from %s, or be NAME <ADDRESS>", mailAddressRule)
	// One invalid address among valid ones is only that recipient's error.
	a.require(len(to) == 0 || slices.ContainsFunc(to, isMailAddress), "option to %s; separate addresses with commas", mailAddressRule)
	return &Service{Recipients: to, send: s.send}
}

// splitMailbox splits "NAME <ADDRESS>" or a bare address. In the name, + stands for a space, as it does in any other option.
func splitMailbox(text string) (name, address string) {
	i := strings.LastIndexByte(text, '<')
	if i < 0 {
		return "", strings.Trim(text, " >")
	}
	name = strings.TrimSpace(strings.ReplaceAll(text[:i], "+", " "))
	// Removes quotes and decodes RFC 2047. A name that lacks the quotes that it needs, such as "Ops, Berlin", is taken as it is.
	if parsed, err := netmail.ParseAddress(name + " <a@b>"); err == nil {
		name = parsed.Name
	}
	return name, strings.Trim(text[i:], " <>")
}

// helloName returns the argument of EHLO, which must be a fully qualified name (RFC 5321, section 2.3.5). Google's relay closes the
// connection after "localhost", and asks for a domain of the sender. A pod's host name has no domain.
func helloName(option, hostname, from string) string {
	switch option {
	case "":
	case "auto":
		return cmp.Or(hostname, "localhost")
	default:
		return option
	}
	_, domain, _ := strings.Cut(from, "@")
	for _, name := range []string{strings.ToLower(hostname), strings.ToLower(domain)} {
		if strings.Contains(name, ".") && !strings.HasPrefix(name, "localhost.") && len(validation.IsDNS1123Subdomain(name)) == 0 {
			return name
		}
	}
	return cmp.Or(hostname, "localhost")
}

func isMailAddress(text string) bool {
	_, err := netmail.ParseAddress(qualified(text))
	return err == nil && !strings.ContainsAny(text, " \t<>")
}

// qualified returns an address for a header, which needs a domain. In the envelope, a local server accepts "root".
func qualified(address string) string {
	if strings.Contains(address, "@") {
		return address
	}
	return address + "@localhost"
}

func (s *mailer) send(ctx context.Context, _ *Client, to string, m *Message) error {
	if !isMailAddress(to) {
		return &Error{Reason: "invalid mail address", Detail: "it " + mailAddressRule, Permanent: true}
	}
	msg, err := s.compose(to, m)
	if err != nil {
		return &Error{Reason: "invalid mail address", Detail: err.Error(), Permanent: true}
	}
	dial := new(net.Dialer).DialContext
	if s.implicitTLS {
		dial = (&tls.Dialer{Config: s.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(s.host, s.port))
	if err != nil {
		return err
	}
	// Closing the connection ends an abandoned attempt, so it cannot deliver the mail alongside its retry.
	closeConn := func() { _ = conn.Close() }
	defer closeConn()
	defer context.AfterFunc(ctx, closeConn)()
	if err = s.transfer(conn, to, msg); err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// compose encodes the text as quoted-printable, which has no line above 76 bytes.
func (s *mailer) compose(to string, m *Message) (*mail.Msg, error) {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent(), mail.WithEncoding(mail.EncodingQP))
	// FromFormat does not escape the name, so it rejects one with quotes.
	from, err := netmail.ParseAddress(qualified(s.from))
	if err != nil {
		return nil, err
	}
	from.Name = oneLine(s.fromName)
	msg.FromMailAddress(from)
	if err := msg.To(qualified(to)); err != nil {
		return nil, err
	}
	msg.Subject(keepStart(oneLine(m.Title), maxSubjectBytes))
	if m.ID != "" {
		msg.SetMessageIDWithValue(m.ID + from.Address[strings.LastIndexByte(from.Address, '@'):])
	}
	msg.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no out-of-office replies
	msg.SetBodyString(mail.TypeTextPlain, m.text)
	return msg, nil
}

func (s *mailer) transfer(conn net.Conn, to string, msg *mail.Msg) error {
	client, err := smtp.NewClient(conn, s.host)
	if err != nil {
		return err
	}
	if err := s.secure(client); err != nil {
		return err
	}
	client.SkipSMTPUTF8(!strings.ContainsFunc(s.from+to, func(r rune) bool { return r > '~' }))
	if err := client.Mail("<" + s.from + ">"); err != nil {
		return err
	}
	if err := client.Rcpt("<" + to + ">"); err != nil {
		return err
	}
	data, err := client.Data()
	if err != nil {
		return err
	}
	if _, err := msg.WriteTo(data); err != nil {
		return err
	}
	if err := data.Close(); err != nil {
		return err
	}
	_ = client.Quit() // the server has accepted the mail, whatever happens now
	return nil
}

// secure greets the server, starts TLS and authenticates.
func (s *mailer) secure(client *smtp.Client) error {
	if err := client.Hello(s.hello); err != nil {
		return err
	}
	if s.startTLS && !s.implicitTLS {
		if offered, _ := client.Extension("STARTTLS"); offered {
			if err := client.StartTLS(s.tls); err != nil {
				return fmt.Errorf("starting TLS: %w", err)
			}
		} else if s.requireTLS {
			return &Error{Reason: "no STARTTLS", Detail: "the server does not offer it, and requirestarttls is set"}
		}
	}
	_, offered := client.Extension("AUTH")
	auth := s.auth(strings.Fields(strings.ToUpper(offered)))
	if auth == nil {
		return nil
	}
	err := client.Auth(auth)
	if errors.Is(err, smtp.ErrUnencrypted) {
		return &Error{Reason: "no TLS", Detail: "a password or token is not sent over an unencrypted connection; use the server's TLS port"}
	}
	return err
}

// auth returns the configured mechanism, or else the one that the server offers.
func (s *mailer) auth(offered []string) smtp.Auth {
	mechanism := s.mechanism
	switch {
	case mechanism != "unknown":
	case s.user == "":
		mechanism = "none"
	case slices.Contains(offered, "PLAIN"):
	case slices.Contains(offered, "LOGIN"):
		mechanism = "login"
	case slices.Contains(offered, "CRAM-MD5"):
		mechanism = "crammd5"
	}
	switch mechanism {
	case "none":
		return nil
	case "login":
		return smtp.LoginAuth(s.user, s.password, s.host, false)
	case "crammd5":
		return smtp.CRAMMD5Auth(s.user, s.password)
	case "oauth2":
		return encryptedOnly{smtp.XOAuth2Auth(s.user, s.password)}
	}
	return smtp.PlainAuth("", s.user, s.password, s.host, false)
}

// encryptedOnly gives a mechanism the rule that the library has only for PLAIN and LOGIN: without TLS, credentials go only to localhost.
type encryptedOnly struct{ smtp.Auth }

func (a encryptedOnly) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS && !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, server.Name) {
		return "", nil, smtp.ErrUnencrypted
	}
	return a.Auth.Start(server)
}
