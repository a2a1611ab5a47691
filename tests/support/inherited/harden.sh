# Makes a node look like a hardened company server. All settings survive a reboot. $1 is the domain.
name=$(uname -n).$1
awk -v domain="$1" '$2 ~ /^node/ { $2 = $2 "." domain " " $2 } { print }' /etc/hosts >/root/hosts
cat /root/hosts >/etc/hosts
echo "$name" >/etc/hostname
hostname "$name"

firewall-offline-cmd -q --add-service=high-availability --add-service=redis
systemctl -q enable firewalld
systemctl restart firewalld

cat >/usr/local/sbin/noexec <<'SCRIPT'
for folder in /tmp /var/tmp /dev/shm; do
    mount --bind $folder $folder
    mount -o remount,bind,noexec $folder
done
SCRIPT
cat >/etc/systemd/system/noexec.service <<'UNIT'
[Unit]
Before=ssh.service corosync.service
[Service]
Type=oneshot
ExecStart=/bin/sh -e /usr/local/sbin/noexec
[Install]
WantedBy=multi-user.target
UNIT
systemctl -q enable --now noexec

echo 'fr_FR.UTF-8 UTF-8' >/etc/locale.gen
locale-gen
update-locale LANG=fr_FR.UTF-8 LANGUAGE=fr

echo 'Banner /etc/issue' >/etc/ssh/sshd_config.d/banner.conf
systemctl restart ssh
for home in /home/*; do
    printf 'umask 077\necho Bienvenue\n' >"$home/.bashrc"
done
echo 'Defaults use_pty, umask=0077' >/etc/sudoers.d/hardened
