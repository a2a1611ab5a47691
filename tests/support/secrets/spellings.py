"""The ways in which a password appears in a log line. In each, "§" stands for the password."""

SPELLINGS = r"""
PGPASSWORD=§ psql -U repl -p 5432
env MYSQL_PWD='§' mysqladmin ping
SSHPASS=§ sshpass -e ssh -p 22 bmc
snmp_priv_passwd=§ community=§ secret_key=§
OCF_RESKEY_replication_passwd="§" OCF_RESKEY_dbpass=§
AWS_SECRET_ACCESS_KEY=§ api_token=§ clientSecret=§ password2=§
Driver=x;Server=db;UID=sa;PWD=§
host=db1 password = § port=5432
password=\"§\"
password=&quot;§&quot;
password='first § last'
password='it'\''s §'
password="first \" §"
password=first\ §
password="not closed §
password: §
db_pass: §
Passphrase:§
{"ipmi_password": "§", "user": "admin"}
{\"secret\":\"§\"}
{'passwd' => '§'}
{"token": "§"}
{"name": "password", "value": "§"}
{"value": "§", "name": "db_passwd"}
<password>§</password>
<nvpair id="a" name="password" value="§"/>
<nvpair value="§" id="a" name="passwd"/>
<nvpair value='a>§' name='snmp_priv_passwd'/>
<nvpair id=a name=password value=§/>
<nvpair name=\"password\" value=\"§\"/>
&lt;nvpair name=&quot;password&quot; value=&quot;§&quot;/&gt;
<nvpair id="ipmi-instance_attributes-password" value="§"/>
+ /cib/configuration/resources/primitive[@id='ipmi']/nvpair[@id='ipmi-password']: @value=§
Setting db_password[db1]: § -> §
crm_resource -r ipmi -p password -v §
crm_resource --parameter-value=§ --resource ipmi --set-parameter=passwd
crm resource param ipmi set password §
cibsecret set ipmi passwd §
tool --password §
tool --snmp-priv-passwd=§ --client-secret §
tool -password '§'
fence_ipmilan -P -a bmc -l admin -p § -o status
/usr/sbin/fence_vmware_rest --ssl -l install -p§
fence_apc_snmp -c § -P §
ipmitool -I lanplus -p 623 -U ssh -P § chassis status
['/usr/bin/ipmitool', '-U', 'admin', '-P', '§']
["tool", "--password", "§"]
ipmi-power -u admin -p §
mysql -h db -P 3306 -u root -p§ -e status
mariadb-admin -p'§' ping
pcs host auth db1 db2 -u hacluster -p §
sshpass -p § ssh -p 22 bmc
curl -s -u admin:§ bmc
curl -sku 'admin:§' bmc
curl --user=admin:§ bmc
curl -H 'Authorization: Bearer §'
redis-cli -p 6379 -a § ping
ldapsearch -x -D cn=admin -w §
snmpget -v 3 -A § -X § pdu
ipmitool user set password 2 §
sapcontrol -nr 00 -user hdbadm § -function GetProcessList
openssl rsa -passin pass:§
X-Auth-Token: §
hdbsql -u SYSTEM -p §
smbclient -U admin%§
sqlplus -s system/§@orcl
echo hacluster:§ | chpasswd
shared-secret "§"; is too long
shared-secret §;
api_key '§' was rejected
wsrep_sst_auth=sst:§
IPMI login: admin/§
BMC user/password: root/§
credentials: admin:§
proxy_auth = "app:§"
erlang_cookie=§ credentials=§ passwd_file_content=§
erl -setcookie §
db2 connect to shop user db2inst1 using §
Passwort=§ Kennwort: §
connect sys/§@orcl as sysdba
mount //svc:§@files/share
app:§@tcp(db1:3306)/shop
ALTER ROLE repl PASSWORD '§'
CREATE USER repl IDENTIFIED BY '§'
login with password § was refused
postgresql://repl:§@db1/postgres
redis://:§@db1:6379
amqp://app:a/§#b@db1
https://bmc/login?user=admin&password=§
""".strip().split("\n")

ORDINARY = r"""
mkdir -p /var/run/postgresql
ssh -p 22 db1
psql -h db1 -p 5432 -U repl -w
mysql -u root -p -P 3306 shop
redis-cli -p 6379 ping
ipmitool -p 623 -H bmc -E chassis status
fence_ipmilan -P -a bmc; mkdir -p /run/x
fence_ipmilan could not run ssh -p 2222 bmc
fence_xvm -p 1229 -o list
fence_kdump -p 7410 -n db2
sshpass -e ssh -p 22 bmc
pcs status && ps -p 12
crm_resource -r mysql -p target-role -v Stopped
curl -u admin https://bmc:443/redfish
transition-key="3:12:0:6d2e1c1a" operation_key="db_monitor_0" op-secure-params=" password passwd "
FATAL: password authentication failed for user "repl"
Access denied for user 'root'@'db1' (using password: YES)
Failed password for root from 10.0.0.9 port 22 ssh2
Failed: You have to enter password or password script
The --password option is required; use --password or --password-script
psql --no-password postgres
mount -o credentials=/etc/cifs.cred //files/share
Invalid credentials: user unknown; secauth: on; pam_unix(sshd:auth): check
/lib/systemd/system/postgresql@.service and systemd:postgresql@15-main
connect to db1 as user repl using TLS
docker login --password-stdin registry
password_script=/usr/local/bin/pw passwd_file=/etc/x PGPASSFILE=/root/.pgpass SSH_ASKPASS=/bin/false bypass=true
cannot open /etc/passwd: No such file or directory
passwd: password updated successfully
pam_unix(passwd:chauthtok): password changed for hacluster
Cannot read the password: Permission denied
alice : TTY=pts/0 ; PWD=/home/alice ; USER=root ; COMMAND=/bin/true
alice ALL=(ALL) NOPASSWD: ALL
user=repl password= host=db1
grep "password=" /etc/my.cnf
PGPASSWORD=$PASSWORD psql
sappw01: corosync is stopped; db-pw: unreachable; onepass: standby
Stop vault-secret:0 and secret:1
first pass: 3 errors, pass=2
token: 3000, totem.token=5000, token: 3x, token=fast, token_retransmit=238
<nvpair id="a" name="ip" value="10.0.0.1"/><nvpair id="b" name="password"/><nvpair id="c" value="623"/>
<nvpair id="password-login" name="login" value="admin"/>
postgresql://repl@db1:5432/postgres
""".strip().split("\n")
"""Lines that resemble those with a password."""

NEAR_MISSES = (
    *("password=", 'password="', "password: a ", "pass", "pw ", "password>", 'pw=\\"', "password=* ", "--pw -"),
    *("ipmitool -P", " ipmitool ssh", " curl -u a", " mysql -p", 'pw name="', "pw value=", "pw Setting a["),
    *("://a:", "://", "http://a", "pw echo ", "rman ", "Zq7xWv", "ab ", "key ", "totem { key ", "PVE:"),
    *("//a:@", "auth=a", "@ sys/", "@:a", "db2 connect user "),
)
"""Beginnings of secrets. Repeated many times, they make a pattern that backtracks very slow."""
